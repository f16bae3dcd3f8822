import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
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
