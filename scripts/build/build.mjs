// `npm run build`. On a terminal it shows the step that runs, because the compiler prints nothing until it is done.
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import '../refuse-windows.mjs';

const cwd = fileURLToPath(new URL('../..', import.meta.url));
const steps = [
  ['compiling', 'tsc', '-b'],
  ['bundling', process.execPath, 'scripts/build/bundle.mjs'],
  ['dashboard', process.execPath, 'scripts/build/build-dashboard.mjs'],
];

function show(text) {
  if (process.stderr.isTTY && process.env.TERM !== 'dumb') process.stderr.write(`\r\x1b[K${text}`);
}

for (const [at, [what, program, ...args]] of steps.entries()) {
  const tick = () => show(`building Limpet, ${at + 1} of ${steps.length}: ${what} … ${Math.round(process.uptime())} s`);
  tick();
  const timer = setInterval(tick, 1_000);
  const [error, stdout, stderr] = await new Promise((resolve) => {
    execFile(program, args, { cwd, maxBuffer: 2 ** 26 }, (...result) => resolve(result));
  });
  clearInterval(timer);
  show('');
  process.stdout.write(stdout);
  process.stderr.write(stderr);
  if (error === null) continue;
  console.error(error.code === 'ENOENT' ? `${program} is not installed: run npm ci` : `the build failed (${what})`);
  process.exitCode = 1;
  break;
}
