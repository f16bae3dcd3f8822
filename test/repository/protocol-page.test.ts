import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { mutants } from '../sim/mutants/table.ts';
import { repositoryRoot } from './tree.ts';

const read = (path: string): string => readFileSync(new URL(path, `file://${repositoryRoot}`), 'utf8');

describe('the page on rules and packages', () => {
  // The simulator may have further rules, which a first reader does not need.
  test('states no rule that the simulator does not break with a mutant', () => {
    const stated = [...read('contributing/rules.md').matchAll(/^(?:\d\.|-) \*\*([^*]+)\.\*\*/gm)].map(([, name = '']) =>
      name.toLowerCase(),
    );
    expect(stated).not.toEqual([]);
    expect(stated.filter((name) => !mutants.some(({ rule }) => rule === name))).toEqual([]);
  });
});

describe('the first seeds of the mutants', () => {
  // Whether a seed still catches its mutant is decided by playing it: `npm run test:all` has the part "mutants".
  test('name exactly the mutants that exist', () => {
    const named = Object.keys(JSON.parse(read('test/sim/mutants/seeds.json')));
    expect(named.sort()).toEqual(mutants.map(({ name }) => name).sort());
  });
});
