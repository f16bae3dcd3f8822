import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { tableUnder } from './markdown.ts';

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
const namesIn = (cell: string): readonly string[] =>
  [...cell.matchAll(/`([\w/.-]+)[^`]*`/g)].map(([, name = '']) => name);

test('the page of exports lists exactly the values that the package exports', () => {
  const [, , ...rows] = tableUnder(read('docs/exports.md'), '# Exports');
  const listed = rows.flatMap(([modules = '', value = '']) =>
    namesIn(modules).map((module) => `${module} ${namesIn(value)[0]?.split('.')[0]}`),
  );
  const recorded = read('test/repository/surface/recorded/exports.txt')
    .split('\n')
    .filter((line) => !line.includes('(type)'))
    .flatMap((line) => /^\S+ \w+/.exec(line) ?? []);
  expect(listed.toSorted()).toEqual([...new Set(recorded)].sort());
});
