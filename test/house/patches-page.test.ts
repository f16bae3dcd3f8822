import { describe, expect, test } from 'vitest';
import { readSource } from './source-text.ts';
import { readTree, repositoryRoot } from './tree.ts';

const files = readTree(repositoryRoot);
const page = files.find(({ path }) => path === 'packages/worker/PATCHES.md')?.text ?? '';
const rows = [...page.matchAll(/^\| `(.+?)` \|.*\| `(.+)` \|$/gm)].map(([, file, testFile = '']) => ({
  file: `packages/${file}`,
  testFile,
}));

/** The forms that a patch takes. A patch in another form has to be listed by its author. */
const signs: readonly RegExp[] = [
  /\bprototype\.\w+ = /,
  /\b(?:process|cluster|fs|net|http|server|socket|stream|session|emitter|req|res|request|response)\.(?:emit|on|end|write|writeHead|push|destroy|listen|close|send|exit|fork|packet) = /,
  /\w\._[a-z]\w+|\)\._[a-z]\w+/,
  /\b(?:Object\.(?:assign|definePropert\w+)|Reflect\.set)\((?:fs|process|server|socket|stream|module|owner|(?:\w+\.)?prototype)\b/,
  /getOwnPropertySymbols\(\w+\)\.find/,
];
const hasPatch = (text: string): boolean => signs.some((sign) => sign.test(text) && sign.test(readSource(text).code));

describe('the table of patches', () => {
  test('has a row for every source file that patches something', () => {
    const patching = files
      .filter(({ path }) => /^packages\/(?!dashboard|demo)[\w-]+\/src\/.*\.ts$/.test(path) && !path.includes('.test'))
      .filter(({ text }) => hasPatch(text));
    expect(patching.map(({ path }) => path).filter((path) => !rows.some(({ file }) => file === path))).toEqual([]);
  });

  test('names only files and tests that exist', () => {
    const paths = new Set(files.map(({ path }) => path));
    expect(rows.flatMap(({ file, testFile }) => [file, testFile]).filter((path) => !paths.has(path))).toEqual([]);
  });

  test.each([
    ['Socket.prototype.connect = own;', true],
    ['res.end = wrapped;', true],
    ['const head = response._header;', true],
    ['Object.assign(fs, followed);', true],
    ['// res.end = wrapped;\nres.end();', false],
  ])('judges %j as a patch: %s', (text, expected) => {
    expect(hasPatch(text)).toBe(expected);
  });
});
