import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

const built = new URL('../dist/thread-priority.js', import.meta.url).href;

/** Counts the lowered threads, among those that Node has at its start and among those that libuv adds for a hash. */
const script = `
const { pbkdf2 } = require('node:crypto');
const { getPriority } = require('node:os');
const list = () => require('node:fs').readdirSync('/proc/self/task').map(Number);
const first = list();
pbkdf2('a', 'b', 1, 8, 'sha256', async () => {
  const ofLibuv = list().filter((thread) => !first.includes(thread));
  (await import(${JSON.stringify(built)})).lowerHelperPriority();
  const lowered = (threads) => threads.filter((thread) => getPriority(thread) > getPriority()).length;
  console.log(JSON.stringify({ ofV8: lowered(first), libuv: ofLibuv.length, ofLibuv: lowered(ofLibuv) }));
});`;

test.for<[string[], string, number]>([
  [[], '', 5],
  [['--v8-pool-size=1'], '--v8-pool-size=3', 2],
  [[], '--v8_pool_size 6', 7],
])(
  "lowers V8's threads and none of libuv's, with the flags %j and NODE_OPTIONS '%s'",
  ([flags, NODE_OPTIONS, ofV8], { skip }) => {
    skip(process.platform !== 'linux', 'only Linux has a priority for each thread');
    const printed = execFileSync(process.execPath, [...flags, '--eval', script], { env: { NODE_OPTIONS } });
    expect(JSON.parse(String(printed))).toEqual({ ofV8, libuv: 4, ofLibuv: 0 });
  },
);
