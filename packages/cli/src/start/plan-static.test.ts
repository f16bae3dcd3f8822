import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { resolveApp } from '@limpet/cli-base/app/app-command';
import { loadSettings, type StaticPlan } from '@limpet/config';
import { afterAll, expect, test } from 'vitest';
import { planStatic } from './plan-static.ts';

const site = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-static-')));
const folder = join(site, 'releases/a');
for (const name of ['app.js', 'dist/server.js', 'public/vars.txt', 'public/.env', 'secret.env', 'a=b/index.html']) {
  mkdirSync(dirname(join(folder, name)), { recursive: true });
  writeFileSync(join(folder, name), '');
}
symlinkSync(folder, join(site, 'current'));
symlinkSync('dist', join(folder, 'linked'));
symlinkSync('../secret.env', join(folder, 'public/linked.txt'));
afterAll(() => rmSync(site, { recursive: true }));

async function plan(words: readonly string[], given: Record<string, string>): Promise<StaticPlan | undefined> {
  const flags = new Map(Object.entries(given).map(([flag, value]) => [flag, [value]]));
  const shell = { folder, environment: { PWD: join(site, 'current') } };
  const { settings } = await loadSettings({ ...shell, flags, problems: [] });
  const app = words.length === 0 ? null : resolveApp({ ...shell, words, rest: [] }, settings);
  return planStatic({ settings, app, configFile: null }, shell);
}

test.each([
  [['app.js'], { '--static': '.' }, "contains the app's source"],
  [['app.js'], { '--static': '/all=/' }, 'every file of this machine'],
  [[], { '--static': '/' }, 'every file of this machine'],
  [['dist/server.js'], { '--static': 'linked' }, "contains the app's source"],
  [['node dist/server.js'], { '--static': 'dist', '--as-is': 'true' }, "contains the app's source"],
  [['gunicorn shop'], { '--static': '.', '--as-is': 'true' }, "contains the app's working directory"],
  [['app.js'], { '--static': 'public', '--env-file': 'public/.env' }, 'contains an env file'],
  [['app.js'], { '--static': 'public', '--env-file': 'public/linked.txt' }, 'contains an env file'],
  [['node --env-file=public/vars.txt app.js'], { '--static': 'public' }, 'contains an env file'],
  [['app.js'], { '--static': 'public', '--run-dir': 'public/run' }, 'contains the run directory'],
  [[], { '--static': 'pubilc' }, 'no such folder'],
  [[], { '--static': 'app.js' }, 'no such folder'],
  [[], { '--static': '/../a=public' }, 'expected folders'],
  [[], { '--static': 'public', '--immutable': '/assets/*' }, 'without wildcards'],
  [[], { '--static': 'public', '--publish': '*.{py,rb}' }, 'without braces'],
  [[], { '--publish': 'db.json' }, '--publish only applies to static files'],
  [[], { '--spa': 'true' }, '--spa only applies to static files'],
])('refuses %j with %j', async (words, flags, problem) => {
  await expect(plan(words, flags)).rejects.toThrow(problem);
});

test('puts the longest prefix first, and takes a folder with an equals sign', async () => {
  expect((await plan(['app.js'], { '--static': 'a=b,/help/=public' }))?.folders).toEqual([
    { prefix: '/help', folder: join(folder, 'public') },
    { prefix: '', folder: join(folder, 'a=b') },
  ]);
});

test('sandboxes a folder of uploads, whatever its prefix is and wherever its symlink leads', async () => {
  for (const name of ['uploads/avatars', 'media', 'volume']) mkdirSync(join(folder, name), { recursive: true });
  symlinkSync('volume', join(folder, 'Upload'));
  const found = await plan(['app.js'], { '--static': 'public,/a=uploads/avatars,/b=Upload,/c=media' });
  expect(found?.sandboxed.filter((path) => path !== join(site, 'shared'))).toEqual(
    ['uploads/avatars', 'Upload', 'media'].map((name) => join(folder, name)),
  );
});

test('takes no folder for uploads by its name, unless an app or an upstream can write there', async () => {
  mkdirSync(join(folder, 'media'), { recursive: true });
  expect((await plan([], { '--static': 'media' }))?.sandboxed).not.toContain(join(site, 'current/media'));
  const beside = await plan([], { '--static': 'media', '--upstream': 'n1=http://127.0.0.1:1' });
  expect([beside?.isAlone, beside?.sandboxed]).toEqual([
    undefined,
    expect.arrayContaining([join(site, 'current/media')]),
  ]);
});

test('without an app, still sandboxes a served folder that is itself named uploads', async () => {
  mkdirSync(join(folder, 'uploads'), { recursive: true });
  expect((await plan([], { '--static': '/files=uploads' }))?.sandboxed).toContain(join(site, 'current/uploads'));
});

test("without an app, takes the project's root through its symlink, and withholds Limpet's own files", async () => {
  expect(await plan([], { '--static': '.', '--run-dir': 'run', '--env-file': 'public/vars.txt' })).toEqual({
    folders: [{ prefix: '', folder: join(site, 'current') }],
    withheld: [
      { path: join(site, 'current/public/vars.txt'), why: 'it belongs to an env file' },
      { path: join(site, 'current/run'), why: 'it belongs to the run directory' },
    ],
    sandboxed: [join(site, 'shared')],
    cwd: join(site, 'current'),
    isAlone: true,
  });
});
