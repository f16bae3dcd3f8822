import { expect, test } from 'vitest';
import { readRunLine, refuseAppFile } from './run.ts';

test('limpet run takes one word as a line of the shell, and several as they are', () => {
  expect(readRunLine({ words: ['node a.js | tee $HOME/a.js'], rest: [] })).toBe('node a.js | tee $HOME/a.js');
  expect(readRunLine({ words: ['node'], rest: ['-p', '1 > 2'] })).toBe("node -p '1 > 2'");
});

test.each([
  [['app.js'], "did you mean limpet start app.js? To run that file once, use limpet run 'node app.js'"],
  [['./src/app.ts', 'now'], 'did you mean limpet start ./src/app.ts?'],
])('limpet run %j is taken for limpet start', (words, hint) => {
  expect(() => refuseAppFile({ words, rest: [] }, import.meta.dirname)).toThrow(hint);
});

test.each([
  [['.'], 'use limpet start'],
  [[' '], 'needs a command'],
  [[], 'needs a command'],
])('limpet run %j is refused with a hint', (words, hint) => {
  expect(() => readRunLine({ words, rest: [] })).toThrow(hint);
});

test("limpet run passes on a -- that follows the command's arguments", () => {
  expect(readRunLine({ words: ['npm', 'run', 'cleanup'], rest: ['--dry-run'] })).toBe('npm run cleanup -- --dry-run');
  expect(readRunLine({ words: [], rest: ['npm', 'test', '--', '-t'] })).toBe('npm test -- -t');
});
