// Runs worker.js once in the cluster. Copy this file beside it, and import it in the app. See docs/running.md in Limpet's package.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';

const lock = `${tmpdir()}/shop-worker.lock`;
const command = [process.execPath, `${import.meta.dirname}/worker.js`];
let child = null;

const timer = setInterval(() => {
  if ((process.env.NODE_APP_INSTANCE ?? '0') !== '0') return stop();
  child ??= spawn('flock', ['--no-fork', lock, ...command], { stdio: 'inherit' }).on('exit', (code, signal) => {
    if (!child.killed) process.stderr.write(`the background worker has ended (${signal ?? `exit ${code}`})\n`);
    child = null;
  });
}, 1000);

function stop() {
  if (child !== null && !child.killed) child.kill('SIGTERM');
}

async function end(signal) {
  clearInterval(timer);
  stop();
  if (process.listenerCount(signal) > 0) return; // the app's own listener ends the process
  if (child !== null) await once(child, 'exit');
  process.exit();
}
process.prependOnceListener('SIGTERM', end).prependOnceListener('SIGINT', end);
