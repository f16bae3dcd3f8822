import { readFileSync, realpathSync } from 'node:fs';
import { expect, test } from 'vitest';
import { startSite } from './push-site.ts';

test('a release that was rolled back stays withdrawn when the next push fails its test', async () => {
  const { at, writeHook, pushRelease, limpet } = await startSite(2, '--keep-old', '10m');
  await pushRelease('two');
  expect((await limpet('rollback')).code).toBe(0);
  writeHook('--test false');
  expect(await pushRelease('three')).toContain('the test has failed');
  expect(JSON.parse(readFileSync(at('.limpet/wishes.json'), 'utf8')).withdrawn).toBe(realpathSync(at('current')));
});
