import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { tableUnder } from './named-tests.ts';

/** docs/backends.md says what is left of the sessions of other programs, and names the tests that show it. */
const page = readFileSync(new URL('../../docs/backends.md', import.meta.url), 'utf8');
const [, , ...programs] = tableUnder(page, '## What is kept when a node is killed');
const [, , ...shown] = tableUnder(page, '### Which test shows it');

test('backends: every program of the table has the test that shows what it says', () => {
  expect(programs.length).toBeGreaterThan(5);
  const ends: { readonly [said: string]: string } = {
    lost: 'a new session after its death',
    kept: 'on after its death',
    reconnects: 'finds the other after its death',
  };
  const titles = new Map(shown.map(([program, , title = '']) => [program, title.slice(1, -1)]));
  const unshown = programs.filter(([program, , , said = '']) => !titles.get(program)?.endsWith(ends[said] ?? '?'));
  expect(unshown).toEqual([]);
});
