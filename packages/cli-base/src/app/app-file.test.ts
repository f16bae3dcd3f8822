import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { resolveAppFile } from './app-file.ts';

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
