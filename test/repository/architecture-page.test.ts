import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { layers } from './layers.ts';
import { tableUnder } from './markdown.ts';
import { repositoryRoot } from './tree.ts';

const page = readFileSync(join(repositoryRoot, 'contributing/rules.md'), 'utf8');
const namesIn = (cell: string): readonly string[] => [...cell.matchAll(/`([^`]+)`/g)].map(([, name = '']) => name);

describe('the page on rules and packages', () => {
  test('lists every package with the packages that it may import', () => {
    const [, , ...rows] = tableUnder(page, '## Packages');
    const said = rows.map(([name = '', , imports = '']) => [namesIn(name)[0], namesIn(imports)]);
    expect(Object.fromEntries(said)).toEqual(layers);
  });
});
