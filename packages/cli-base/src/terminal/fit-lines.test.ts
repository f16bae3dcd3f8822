import { expect, test } from 'vitest';
import { fitLines, wrap } from './layout.ts';

test('indents wrapped lines, ignores colours in the width, and keeps a link whole', () => {
  expect(wrap('one two three http://127.0.0.1/long', 9)).toEqual(['one two', '  three', '  http://127.0.0.1/long']);
  expect(wrap('\x1b[31mone\x1b[39m two', 7)).toHaveLength(1);
});

test('continues a table with too many columns below, and repeats its first column', () => {
  const lines = ['node  status  memory  in flight', 'n1    alive   64 MiB  3', 'n1 has a note that is too long'];
  expect(fitLines(lines, 31)).toEqual(lines);
  expect(fitLines(lines, 20)).toEqual([
    ...['node  status  memory', 'n1    alive   64 MiB', '', 'node  in flight', 'n1    3'],
    ...['n1 has a note that', '  is too long'],
  ]);
});

test('wraps the one long cell of a table', () => {
  expect(fitLines(['key  value                    from', 'a    one two three four five  file'], 29)).toEqual([
    'key  value               from',
    'a    one two three four  file',
    '     five',
  ]);
});
