import { describe, expect, test } from 'vitest';
import { findAmbiguousTypes, findLargeFolders, findRetiredWords, findUnusedMembers } from './structure.ts';
import { readTree, repositoryRoot } from './tree.ts';

describe('this repository', () => {
  const files = readTree(repositoryRoot);

  test('has no folder with more than 25 source files or 25 test files', () => {
    expect(findLargeFolders(files)).toEqual([]);
  });

  test('has no name with a retired word', () => {
    expect(findRetiredWords(files)).toEqual([]);
  });

  test('has no class member that nothing accesses, except the handlers that undici calls', () => {
    expect(findUnusedMembers(files).filter((member) => !member.includes(': UndiciExchange.on'))).toEqual([]);
  });

  test('declares each exported type name once, except one that two entry points share', () => {
    expect(findAmbiguousTypes(files)).toEqual({
      LimpetOptions: [
        'packages/limpet/src/library/express-session.ts',
        'packages/limpet/src/library/fastify-session.ts',
      ],
    });
  });
});

describe('the check of the structure', () => {
  const filesOf = (length: number, suffix: string) =>
    Array.from({ length }, (_, index) => ({ path: `a/${index}${suffix}`, text: '' }));

  test('allows 25 sources with 25 tests, but not one more of either', () => {
    expect(findLargeFolders([...filesOf(25, '.ts'), ...filesOf(25, '.test.ts'), ...filesOf(1, '.md')])).toEqual([]);
    expect(findLargeFolders(filesOf(26, '.ts'))).toEqual(['26 source files in a']);
    expect(findLargeFolders(filesOf(26, '.test.ts'))).toEqual(['26 test files in a']);
  });

  test('finds unused methods, fields and getters, except in a class that is marked as public', () => {
    const members = ['constructor() {}', 'called() {}', 'taken = 1;', '#own = 1;', 'override _read() {}'];
    const unused = ['static async *method<T>() {}', 'readonly field: number;', 'get getter() {}'];
    const text = ['export class A {', ...[...members, ...unused].map((line) => `  ${line}`), '}'].join('\n');
    const user = { path: 'b.ts', text: 'a.called(); const { taken } = a;' };
    expect(findUnusedMembers([{ path: 'a.ts', text }, user])).toEqual([
      'a.ts: A.method',
      'a.ts: A.field',
      'a.ts: A.getter',
    ]);
    expect(findUnusedMembers([{ path: 'a.ts', text: `/** @public */\n${text}` }])).toEqual([]);
  });

  test.each([
    ['pool-journey.ts', '', 1],
    ['a.ts', 'class StandingWishes {}', 1],
    ['a.ts', 'class A { readonly #clues = []; }', 1],
    ['a.ts', 'interface A { readonly patienceMs: number }', 1],
    ['a.ts', "const kind = 'wishes.json'; // const door", 0],
  ])('finds in %s with `%s` %i retired words', (path, text, count) => {
    expect(findRetiredWords([{ path, text }])).toHaveLength(count);
  });

  test('does not count a re-export or a local type as a second declaration', () => {
    const texts = ['export class A {}', 'export type A = 1;', "export type { A } from 'a';", 'interface A {}'];
    const files = texts.map((text, index) => ({ path: `packages/${index}.ts`, text }));
    expect(findAmbiguousTypes(files)).toEqual({ A: ['packages/0.ts', 'packages/1.ts'] });
  });
});
