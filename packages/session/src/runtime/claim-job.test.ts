import { afterEach, expect, test, vi } from 'vitest';
import { claimJob } from './claim-job.ts';
import { contract, runtimeSymbol, version } from './runtime.ts';

afterEach(() => {
  vi.unstubAllEnvs().unstubAllGlobals().restoreAllMocks();
});

test.each([
  [undefined, true],
  ['0', true],
  ['1', false],
])('without Redis, the instance %s gets the job: %s', async (instance, isClaimed) => {
  vi.stubEnv('NODE_APP_INSTANCE', instance);
  expect(await claimJob('reports')).toBe(isClaimed);
});

test('says that the job does not run while Redis fails, and does not reject', async () => {
  vi.stubGlobal(runtimeSymbol, { contract, version, claimJob: () => Promise.reject(new Error('no reply')) });
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  expect(await claimJob('reports')).toBe(false);
  expect(write).toHaveBeenCalledWith(expect.stringMatching(/"reports" does not run here.*no reply/));
});

test('refuses an empty name, and a time that is out of range', async () => {
  await expect(claimJob('')).rejects.toThrow(TypeError);
  for (const holdMs of [0, Number.NaN, 2 ** 41])
    await expect(claimJob('reports', { holdMs })).rejects.toThrow(RangeError);
});
