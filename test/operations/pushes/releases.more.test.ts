import { readFileSync, realpathSync, renameSync } from 'node:fs';
import { expect, test } from 'vitest';
import { startSite, write } from './push-site.ts';

test('limpet rollback --to goes back and forth between the listed releases, with the newest shared data', async () => {
  const { at, sh, cluster, limpet, pushRelease, served } = await startSite(1);
  /** As lowdb does, which replaces the release's link. */
  const save = (text: string): void => {
    write(at('current/draft'), text);
    renameSync(at('current/draft'), at('current/db.json'));
  };
  const state = async () => [await served(), readFileSync(at('current/db.json'), 'utf8')];
  write(at('shared.txt'), 'db.json\n');
  await pushRelease('two');
  await pushRelease('three');
  const [three = '', two = '', one = ''] = (await sh('git log --format=%h')).split('\n');
  const time = String.raw`\d{4}-\d\d-\d\d \d\d:\d\d`;
  expect((await limpet('releases')).stdout).toMatch(
    new RegExp(`^commit .*\n${three} +${time} +live +three\n${two} +${time} +two\n${one} +${time} +one\n$`),
  );

  save('saved by three');
  expect((await limpet('rollback', '--to', one.slice(0, 6))).stdout).toContain(`commit ${one} (one) serves`);
  expect(await state()).toEqual(['one', 'saved by three']);
  expect((await limpet('status')).stdout).toContain(`\nlive: commit ${one} (one)\n`);
  expect((await limpet('rollback', '--previous')).stdout).toContain(`already rolled back: commit ${one}`);

  save('saved by one');
  expect((await limpet('rollback', '--to', three)).code).toBe(0);
  expect(await state()).toEqual(['three', 'saved by one']);
  expect(await limpet('rollback', '--to', 'main')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('no kept release has the commit "main"'),
  });

  await cluster.stop();
  const { releases } = JSON.parse((await limpet('releases', '--json')).stdout);
  expect(releases[0]).toMatchObject({
    id: three,
    subject: 'three',
    release: realpathSync(at('current')),
    isLive: true,
  });
});
