import { readdirSync, readFileSync, realpathSync } from 'node:fs';
import { expect, test } from 'vitest';
import { startSite, write } from './push-site.ts';

/** Passes unless the release responds with `bad`. It leaves a report, and saves the shared file by rename. */
const ownersTest = `import { realpathSync, renameSync, writeFileSync } from 'node:fs';
const page = await (await fetch(process.env.BASE_URL)).text();
writeFileSync('report.json', JSON.stringify({ page, current: realpathSync('../../current'), git: process.env.GIT_DIR }));
writeFileSync('draft', 'from the test');
renameSync('draft', 'db.json');
process.exitCode = page === 'bad' ? 1 : 0;`;

test('a push tests its release before the link points there, and the files of a test neither stop a push nor replace data', async () => {
  const { at, writeHook, pushRelease, served } = await startSite(2);
  const one = realpathSync(at('current'));
  const read = (path: string): string => readFileSync(at(path), 'utf8');
  write(at('shared.txt'), 'db.json\n');
  write(at('shared/db.json'), 'from users');
  write(at('test.mjs'), ownersTest);
  writeHook(`--test 'node ${at('test.mjs')}'`);

  expect(await pushRelease('bad')).toContain('Nothing was deployed: the test has failed');
  expect(JSON.parse(read(`left/${readdirSync(at('left'))}/report.json`))).toEqual({ page: 'bad', current: one });
  expect([await served(), readdirSync(at('releases')).length]).toEqual(['one', 1]);

  for (const name of ['two', 'three']) {
    expect(await pushRelease(name)).toMatch(/the next push leaves them behind: report\.json\s/);
    expect([await served(), read('current/db.json')]).toEqual([name, 'from users']);
  }
  write(at('current/report.json'), 'from the app');
  expect(await pushRelease('four')).toMatch(/would lack or reset.*\n.* report\.json/);
});

test('a release that was rolled back stays withdrawn when the next push fails its test', async () => {
  const { at, writeHook, pushRelease, limpet } = await startSite(2, '--keep-old', '10m');
  await pushRelease('two');
  expect((await limpet('rollback')).code).toBe(0);
  writeHook('--test false');
  expect(await pushRelease('three')).toContain('the test has failed');
  expect(JSON.parse(readFileSync(at('.limpet/wishes.json'), 'utf8')).withdrawn).toBe(realpathSync(at('current')));
});
