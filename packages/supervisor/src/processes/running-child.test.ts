import { expect, test } from 'vitest';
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
