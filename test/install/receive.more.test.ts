import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { repositoryRoot } from '../house/tree.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { runCommand } from '../support/command.ts';

/* Pushes to a site without a cluster, where each release is only installed. The test writes what an app would write. */

const limpet = join(repositoryRoot, 'bin/limpet.js');
const installed = 'is served from the next start on';

function write(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}

async function makeSite(files: Readonly<Record<string, string>> = {}) {
  const [site, work] = [realpathSync(temporaryFolder()), temporaryFolder()];
  const build = `test ! -e ${site}/registry-is-down && mkdir -p node_modules/.bin && ln -s ${limpet} node_modules/.bin/limpet`;
  const all = {
    'app.mjs': '',
    'package.json': JSON.stringify({ scripts: { build } }),
    'package-lock.json': JSON.stringify({ lockfileVersion: 3, packages: { '': {} } }),
    ...files,
  };
  for (const [path, text] of Object.entries(all)) write(join(work, path), text);
  const env = { LIMPET_RUN_DIR: join(site, 'run'), npm_config_offline: 'true', npm_config_audit: 'false' };
  const sh = async (script: string): Promise<string> => {
    const { code, stdout, stderr } = await runCommand('sh', ['-ec', script], { folder: work, env });
    expect(code, stdout + stderr).toBe(0);
    return stdout + stderr;
  };
  await sh(`git init -qb main && git config user.name a && git config user.email a@localhost && git add -A
    git init -q --bare ${site}/repo.git && git remote add production ${site}/repo.git`);
  const hook = `#!/bin/sh\nexec ${process.execPath} ${limpet} receive app.mjs\n`;
  writeFileSync(join(site, 'repo.git/hooks/post-receive'), hook, { mode: 0o755 });
  return {
    site,
    sh,
    at: (path: string): string => join(site, path),
    push: (flags = ''): Promise<string> => sh(`git commit -q --allow-empty -m a && git push ${flags} production main`),
    rollBack: (): Promise<string> => sh(`ln -sfn "$(readlink ${site}/previous)" ${site}/current`),
    leaveAsTold: (output: string): Promise<string> => sh(/or run: (.*?)\s*$/m.exec(output)?.[1] ?? 'false'),
  };
}

describe('a push', () => {
  test('can be repeated after it has failed, and names the files that git does not bring', async () => {
    const pointer = 'version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 1\n';
    const { at, sh, push } = await makeSite({ 'film.mp4': pointer });
    await sh(`git update-index --add --cacheinfo 160000,${'1'.repeat(40)},public/theme`);
    write(at('registry-is-down'), '');
    expect(await push()).toContain('the build has failed');
    rmSync(at('registry-is-down'));
    const output = await sh('git push production main');
    expect(output).toContain(installed);
    expect(output).toMatch(/submodules are empty.*: public\/theme\./);
    expect(output).toMatch(/Git LFS.*: film\.mp4\./);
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
