import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { resolveAppFile } from './app-file.ts';
import { chooseInstallation, ownInstallation } from './installation.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet app ñ-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

function write(path: string, text = ''): string {
  const file = join(folder, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
  return file;
}
const resolve = (written: string, native = false) => resolveAppFile(written, folder, native);

test("uses the project's ts-node if it has no tsx and Node does not run TypeScript", () => {
  const [file, register] = [write('main.ts'), write('node_modules/ts-node/register/index.js')];
  expect(resolve('main.ts')).toEqual({ file, nodeArgs: ['--require', register] });
  expect(resolve('main.ts', true)).toEqual({ file, nodeArgs: [] });
});

test('finds a file with or without its extension, as Node does', () => {
  const app = write('app.mjs');
  const bare = write('server');
  expect(resolve('app.mjs')).toEqual({ file: app, nodeArgs: [] });
  expect(resolve('./app').file).toBe(app);
  expect(resolve(bare).file).toBe(bare);
});

test("finds the main file of a folder's package.json, or else its index", () => {
  const main = write('a/lib/main.js');
  write('a/package.json', '{"main":"lib/main"}');
  const index = write('b/index.mjs');
  expect([resolve('a').file, resolve('b').file]).toEqual([main, index]);
  write('c/package.json', '{"main":"dist/x.js"}');
  expect(() => resolve('c')).toThrow('its package.json names "dist/x.js" as main, which does not exist (is it built?)');
  write('d/package.json', '{');
  expect(() => resolve('d')).toThrow('its package.json cannot be read');
  mkdirSync(join(folder, 'e'));
  expect(() => resolve('e')).toThrow('cannot start e: it is a folder without a "main"');
});

test('suggests a similar name for a missing file', () => {
  const app = write('app.mjs');
  expect(() => resolve('app.js')).toThrow(`cannot start app.js: there is no such file: did you mean ${app}?`);
  expect(() => resolve('ap.mjs')).toThrow('did you mean');
  expect(() => resolve('zzzzzz.mjs')).toThrow(/there is no such file$/);
  expect(() => resolve('no/app.js')).toThrow(`there is no such file (nor the folder ${join(folder, 'no')})`);
});

test("runs TypeScript natively where Node can, else with the project's tsx, and else refuses it", () => {
  const app = write('app.ts');
  const view = write('view.tsx');
  expect(resolve('app.ts', true)).toEqual({ file: app, nodeArgs: [] });
  expect(() => resolve('app.ts')).toThrow('npm install --save-dev tsx');
  const tsx = write('node_modules/tsx/loader.mjs');
  write('node_modules/tsx/package.json', '{"name":"tsx","exports":{".":"./loader.mjs"}}');
  const loader = ['--import', pathToFileURL(tsx).href];
  expect(resolve('app.ts')).toEqual({ file: app, nodeArgs: loader });
  expect(resolve('view.tsx', true)).toEqual({ file: view, nodeArgs: loader });
});

test("uses the command's own installation if the app has none or the same", () => {
  expect(chooseInstallation(write('app.mjs'), ownInstallation())).toEqual({ preload: null, notice: null });
  expect(chooseInstallation(new URL(import.meta.url).pathname, ownInstallation())).toEqual({
    preload: null,
    notice: null,
  });
});

test("uses the app's installation, and says when its version differs", () => {
  const app = write('app.mjs');
  const preload = write('node_modules/limpet/dist/preload.js');
  const manifest = (version: string, contract: unknown) =>
    write(
      'node_modules/limpet/package.json',
      JSON.stringify({
        name: 'limpet',
        version,
        limpet: { contract },
        exports: { './preload': { default: './dist/preload.js' }, './package.json': './package.json' },
      }),
    );
  const own = ownInstallation();
  manifest(own.version, own.contract);
  expect(chooseInstallation(app, own)).toMatchObject({ preload, notice: null });
  manifest('4.99.0', own.contract);
  expect(chooseInstallation(app, own).notice).toContain(`the app's own limpet 4.99.0`);
  manifest('0.0.9', 99);
  expect(() => chooseInstallation(app, own)).toThrow(join(folder, 'node_modules/limpet'));
  expect(() => chooseInstallation(app, own)).toThrow(own.folder);
});

test("uses the command's own preload for a traced copy, and for an earlier contract from 3.0.0 on", () => {
  const app = write('app.mjs');
  const own = { ...ownInstallation(), version: '4.1.0', contract: 3 };
  const exports = { './preload': { default: './preload.js' }, './package.json': './package.json' };
  const choose = (version: string, contract: number) => {
    write('node_modules/limpet/package.json', JSON.stringify({ version, limpet: { contract }, exports }));
    return chooseInstallation(app, own);
  };
  expect(choose(own.version, 3)).toEqual({ preload: null, notice: null });
  expect(choose('3.0.0', 3)).toEqual({ preload: null, notice: null });
  expect(() => choose('2.0.0', 3)).toThrow('(version 2.0.0)');
  write('node_modules/limpet/preload.js');
  expect(choose(own.version, 2)).toEqual({ preload: null, notice: null });
  expect(choose('3.0.0', 3)).toEqual({ preload: null, notice: null });
  expect(() => choose('2.0.0', 3)).toThrow('(version 2.0.0)');
  expect(() => choose(own.version, 4)).toThrow(`(version ${own.version}, internal protocol 4)`);
});

test("prefers the project's tsx to Node's type stripping, unless tsx could not run the file", () => {
  const loader = ['--import', pathToFileURL(write('node_modules/tsx/loader.mjs')).href];
  write('node_modules/tsx/package.json', '{"name":"tsx","exports":{".":"./loader.mjs"}}');
  const argsFor = (manifest: object, text: string) => {
    write('package.json', JSON.stringify(manifest));
    return resolve(write('app.ts', text), true).nodeArgs;
  };
  const [declared, waits] = [{ devDependencies: { tsx: '4' } }, 'const db = await connect();'];
  expect(argsFor({ type: 'module' }, waits)).toEqual(loader);
  expect(argsFor(declared, 'enum Role {}')).toEqual(loader);
  expect(argsFor(declared, waits)).toEqual([]);
  expect(argsFor({}, '')).toEqual([]);
});
