// Preloaded into the processes of a cluster. The file KILL_AT names a moment: the first worker that reaches it deletes the file, writes
// half of what it was about to write, and sends itself SIGKILL.
const fs = require('node:fs');
const { syncBuiltinESMExports } = require('node:module');

const { writeSync, closeSync, unlinkSync, readFileSync } = fs;
/** The method of the session log that is on the stack at each moment. */
const methods = {
  append: '.commit',
  compaction: '.compact',
  takeover: '.writeWholeIfNeeded',
  release: '.publish',
  deletion: '.freeBelow',
};
let method;

const isOnStack = (name) => new Error().stack.includes(`${name} `);

function isMoment() {
  if (method === undefined || !isOnStack(method)) return false;
  method = undefined;
  try {
    unlinkSync(process.env.KILL_AT);
    return true;
  } catch {
    return false;
  }
}

Error.stackTraceLimit = 21;
fs.writeSync = (...given) => {
  // The first write of a commit can be the head of a new segment, which is no record.
  if (given.length === 5 && (method !== methods.append || isOnStack('.append')) && isMoment()) {
    writeSync(...given.with(3, given[3] >> 1));
    process.kill(process.pid, 'SIGKILL');
  }
  return writeSync(...given);
};
// A deletion empties each file by opening and closing it.
fs.closeSync = (file) => {
  closeSync(file);
  if (method === methods.deletion && isMoment()) process.kill(process.pid, 'SIGKILL');
};
syncBuiltinESMExports();

if (process.env.LIMPET_NODE !== undefined) {
  setInterval(() => {
    try {
      method = methods[readFileSync(process.env.KILL_AT, 'utf8')];
    } catch {
      method = undefined;
    }
  }, 20).unref();
}
