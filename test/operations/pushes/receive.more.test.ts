import { existsSync, readdirSync, readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { makeSite, write } from './push-site.ts';

/* Pushes to a site without a cluster, where each release is only installed. The test writes what an app would write. */

const installed = 'served from the next start';

describe('a push', () => {
  test('can be repeated after it has failed, and names the files that git does not bring', async () => {
    const pointer = 'version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 1\n';
    const { at, sh, push, useDefaultBuild } = await makeSite({ 'film.mp4': pointer });
    useDefaultBuild();
    await sh(`git update-index --add --cacheinfo 160000,${'1'.repeat(40)},public/theme`);
    expect(await push()).toMatch(/public\/theme has no URL.*add --no-submodules to/s);
    useDefaultBuild('--no-submodules');
    write(at('registry-is-down'), '');
    expect(await push()).toContain('the build has failed');
    rmSync(at('registry-is-down'));
    const output = await sh('git push production main');
    expect(output).toContain(installed);
    expect(output).toMatch(/submodules stay empty: public\/theme\./);
    expect(output).toMatch(/Git LFS.*: film\.mp4\./);
  });

  test('has the files of its submodules', async () => {
    const { at, sh, push } = await makeSite();
    write(at('theme/page.html'), 'page');
    await sh(
      `cd ${at('theme')} && git init -q && git add -A && git -c user.name=a -c user.email=a@localhost commit -qm a`,
    );
    await sh(`git -c protocol.file.allow=always submodule add -q ${at('theme')} themes/plain`);
    expect(await push()).toContain(installed);
    expect(readFileSync(at('current/themes/plain/page.html'), 'utf8')).toBe('page');
  });

  test('stops for a database in a release that was rolled back, until the printed command leaves it', async () => {
    const { at, push, rollBack, leaveAsTold } = await makeSite();
    await push();
    await push();
    const withdrawn = realpathSync(at('current'));
    for (const path of ['.cache/reviews.db', 'error.log']) write(join(withdrawn, path), 'written');
    await rollBack();
    const refusal = await push();
    expect(refusal).toMatch(new RegExp(`this data of ${withdrawn}:\\s+remote:\\s+\\.cache/reviews\\.db`));
    expect(refusal).not.toContain('has its own');
    expect(await leaveAsTold(refusal)).toContain(
      `stay in ${withdrawn}, and are not carried over: .cache/reviews.db, error.log`,
    );

    write(at('current/.cache/reviews.db'), 'regenerated');
    const later = await push();
    expect(later).toContain(`stay in ${realpathSync(at('previous'))}, and are not carried over: .cache/reviews.db`);
    expect(later).not.toContain(withdrawn);
    write(at('current/.cache/orders.db'), 'written');
    expect(await push()).toMatch(/would lack or reset.*\n.* \.cache\/orders\.db/);
  });

  test('says which of two copies stays in use if a release that was rolled back has data too', async () => {
    const { at, push, rollBack } = await makeSite();
    await push();
    await push();
    write(at('current/notes.json'), 'newer');
    await rollBack();
    write(at('current/notes.json'), 'older');
    expect(await push()).toContain('The release that serves has its own notes.json');
  });

  test('advises no command that would be refused, also after a forced push', async () => {
    const { at, sh, push, leaveAsTold } = await makeSite();
    await push();
    for (const path of ['package.json', 'app.mjs', 'a\nb']) write(at(`current/${path}`), '{}');
    const refusal = await sh('git commit -q --amend --allow-empty -m b && git push -f production main');
    expect(refusal).toContain('cannot share app.mjs, package.json, which is code');
    expect(refusal).toContain('cannot share a\\u000ab under that name');
    expect(await leaveAsTold(refusal)).toContain(installed);
    expect(readFileSync(at('leave.txt'), 'utf8')).toBe('app.mjs\npackage.json\n');
  });

  test('is no longer stopped by a change of the app that the owner has committed', async () => {
    const { at, sh, push } = await makeSite({ 'menu.json': 'one' });
    await push();
    write(at('current/menu.json'), 'two');
    for (const text of ['two', 'three']) {
      await sh(`printf ${text} >menu.json && git add -A`);
      expect(await push()).toContain(installed);
    }
  });

  test('passes on a shared file that is saved by rename, also through a rollback', async () => {
    const { at, push, rollBack } = await makeSite();
    const [file, read] = [at('current/db.json'), (path: string) => readFileSync(at(path), 'utf8')];
    const save = (edit: string): void => {
      writeFileSync(`${file}.tmp`, (existsSync(file) ? read('current/db.json') : '') + edit);
      renameSync(`${file}.tmp`, file);
    };
    write(at('shared.txt'), 'db.json\n');
    await push();
    save('a');
    expect(await push()).not.toContain('db.json');
    save('b');
    await rollBack();
    expect(read('current/db.json')).toBe('ab');
    save('c');
    expect(await push()).toMatch(/are not carried over: db\.json/);
    expect([read('current/db.json'), read('shared/db.json'), readdirSync(at('shared'))]).toEqual([
      'abc',
      'abc',
      ['db.json'],
    ]);

    write(at('shared.txt'), '');
    expect(await push()).toMatch(/would lack or reset.*\n.* db\.json/);
  });
});
