import { dirname } from 'node:path';
import { expect, test } from 'vitest';
import { isCode, readTree, repositoryRoot } from './tree.ts';

/** Every folder states its purpose in a README.md, and every package in the description of its package.json. */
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
