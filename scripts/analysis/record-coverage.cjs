// `npm run coverage` preloads this into every process. NODE_V8_COVERAGE writes only at an exit, and the tests end most processes with
// SIGKILL. So each process appends V8's counts to a file while it runs, and a kill loses only those since the last write.
const children = require('node:child_process');
const { openSync, writeSync } = require('node:fs');
const { Session } = require('node:inspector');
const { syncBuiltinESMExports } = require('node:module');
const { join } = require('node:path');
const { isMainThread } = require('node:worker_threads');

const everyMs = 1_000;
const folder = join(__dirname, '../../coverage/counts');
const isBuilt = ({ url }) => /\/packages\/[^/]+\/(dist|bundle)\//.test(url);

function record() {
  const file = openSync(join(folder, `${process.pid}-${Date.now()}.jsonl`), 'a');
  const session = new Session();
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  // The reply comes before `post` returns, and has the counts since the last one.
  const write = () =>
    session.post('Profiler.takePreciseCoverage', (_, taken) => {
      const result = taken?.result.filter(isBuilt) ?? [];
      if (result.length > 0) writeSync(file, `${JSON.stringify({ result })}\n`);
    });
  setInterval(write, everyMs).unref();
  process.on('exit', write);
  const { kill } = process;
  process.kill = (pid, signal) => {
    if (pid === process.pid) write();
    return kill(pid, signal);
  };
  globalThis[Symbol.for('limpet.coverage')] = { write, everyMs };
}

/** Limpet takes all preloads out of its balancers' NODE_OPTIONS, so they get this file as an argument. */
function reachBalancers() {
  const { spawn } = children;
  children.spawn = (file, args, options) => {
    const isBalancer = file === process.execPath && options?.env?.LIMPET_RUN?.includes('"role":"balancer"');
    return spawn(file, isBalancer ? ['--require', __filename, ...args] : args, options);
  };
  syncBuiltinESMExports();
}

reachBalancers();
try {
  if (isMainThread) record();
} catch (error) {
  // Some tests start a process as another user, on a read-only root, or under Node's permission model.
  const cannotWrite = ['EACCES', 'EROFS', 'ERR_ACCESS_DENIED'].includes(error.code);
  // The main process of `node --test` has no inspector, and throws a string.
  if (!cannotWrite && !String(error).includes('without a V8::Inspector')) throw error;
}
