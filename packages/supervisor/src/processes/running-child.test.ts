import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { platform, readProcStat } from '@limpet/transport';
import { expect, onTestFinished, test } from 'vitest';
import { DeathWatch } from './death-watch.ts';
import type { ProcessEnvironment } from './environment.ts';
import { RunningChild } from './running-child.ts';

/** More than Linux takes for one value, and than macOS takes for all. */
const huge = 's'.repeat(3_000_000);

test.each([
  ['the variable KEY', [], { A: '1', KEY: huge }],
  ['an argument of Node or of the app', [huge], { A: '1' }],
])('names %s if that is too large to start a process', async (what, argv, env) => {
  const spec = { name: 'n1', role: 'worker', incarnation: 1, argv, cwd: '/', env, logFd: 2 } as const;
  expect(await RunningChild.launch({} as ProcessEnvironment, spec)).toBe(
    `its arguments and variables are too large to pass to a process. The largest is ${what}, with 3000000 bytes`,
  );
});

test.skipIf(!platform.hasProc)(
  'gives the children of an inherited leader their signal, although that is a zombie (needs /proc)',
  async () => {
    const child = `process.once('SIGTERM', () => process.exit(console.log('saved') ?? 0)); console.log(process.argv[1]); setInterval(() => {}, 1e3)`;
    // `sleep` never waits for the leader.
    const script = `setsid sh -c '"$0" -e "$1" $$ & wait' "$0" "$1" & exec sleep 60 >/dev/null`;
    const parent = spawn('sh', ['-c', script, process.execPath, child], { stdio: ['ignore', 'pipe', 'inherit'] });
    onTestFinished(() => void parent.kill());
    const pid = Number(String(await once(parent.stdout, 'data')));
    const rest = parent.stdout.toArray();
    process.kill(pid, 'SIGKILL');
    await expect.poll(() => readProcStat(pid)?.state).toBe('Z');
    const environment = { watch: new DeathWatch(), table: { add() {}, remove() {} } } as unknown as ProcessEnvironment;
    const running = RunningChild.inherit(environment, {
      name: 'j1',
      role: 'job',
      incarnation: 1,
      pid,
      startTime: null,
    });
    expect(await running?.end('SIGTERM', 60_000)).toBe(true);
    expect((await rest).join('')).toBe('saved\n');
  },
);
