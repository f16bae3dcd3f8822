import { expect, test } from 'vitest';
import { parseOutputEntry } from './log-entries.ts';

test.each([
  ['{"level":50,"msg":"x"}', 'error'],
  ['{"level":"warn"}', 'warn'],
  ['{"level":{"toString":1}}', 'info'],
  ['12:00:01 \x1b[34mDEBUG\x1b[39m query', 'debug'],
  ['[info] Error: none', 'info'],
  ['TypeError [ERR_X]: no', 'error'],
  ['(node:7) DeprecationWarning: old', 'warn'],
  ['no error was found', 'info'],
])('reads the level of %j as %s', (line, level) => {
  expect(parseOutputEntry('n1', line, 1, null).level).toBe(level);
});

test("keeps the level and order of a stack trace, and trusts only a balancer's own time", () => {
  const first = parseOutputEntry('n1', 'Error: no', 9, null);
  expect(parseOutputEntry('n1', '    at main', 8, first)).toMatchObject({ level: 'error', at: 9 });
  const line = JSON.stringify({ time: new Date(5) });
  expect(['b1', 'n1'].map((name) => parseOutputEntry(name, line, 9, null).at)).toEqual([5, 9]);
});
