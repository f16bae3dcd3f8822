import { dirname } from 'node:path';
import { expect, test } from 'vitest';
import { isCode, readTree, repositoryRoot } from './tree.ts';

/** Whoever opens a folder is told what it is for: by README.md, of a package by the description in its package.json. */
const files = new Map(readTree(repositoryRoot).map(({ path, text }) => [path, text]));

function descriptionOf(folder: string): string {
  const [, owner] = /^(packages\/[^/]+)(?:\/src)?$/.exec(folder) ?? [];
  if (owner !== undefined) return JSON.parse(files.get(`${owner}/package.json`) ?? '{}').description ?? '';
  return /^(?:# .*\n\n)?(.*)/.exec(files.get(`${folder}/README.md`) ?? '')?.[1] ?? '';
}

test('every folder of code has a README that says what it is for', () => {
  const folders = [...files.keys()].filter((path) => /^(?:packages|test)\//.test(path) && isCode(path)).map(dirname);
  const several = [...new Set(folders)].filter((folder) => folders.indexOf(folder) !== folders.lastIndexOf(folder));
  expect(several.length).toBeGreaterThan(40);
  expect(['scripts', ...several].filter((folder) => descriptionOf(folder).split(' ').length < 3)).toEqual([]);
});
