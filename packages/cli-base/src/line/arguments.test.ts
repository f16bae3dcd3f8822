import { expect, test } from 'vitest';
import { type FlagKind, parseArguments } from './arguments.ts';

const known = new Map<string, FlagKind>([
  ['--port', 'value'],
  ['--node-args', 'verbatim'],
  ['--json', 'switch'],
  ['--watch', 'toggle'],
  ['--env-file', 'values'],
]);
const parse = (...argv: string[]) => parseArguments(argv, known);

test('reads flags before and after the file', () => {
  const { words, flags, problems } = parse('--json', 'app.mjs', '--port', '0');
  expect([words, [...flags], problems]).toEqual([
    ['app.mjs'],
    [
      ['--json', ['']],
      ['--port', ['0']],
    ],
    [],
  ]);
});

test('keeps further equals signs in the value of a flag', () => {
  expect(parse('--node-args=--title=a').flags.get('--node-args')).toEqual(['--title=a']);
});

test('reads a toggle alone, or with a value that overrides the file', () => {
  const given = (argument: string) => parse(argument, 'app.js');
  expect([given('--watch').flags.get('--watch'), given('--watch').words]).toEqual([[''], ['app.js']]);
  expect(given('--watch=false').flags.get('--watch')).toEqual(['false']);
});

test('gives everything after two dashes to the app', () => {
  const { words, rest, flags, problems } = parse('app.js', '--', '--port', '1', '--', '--wild');
  expect([words, rest, flags.size, problems]).toEqual([['app.js'], ['--port', '1', '--', '--wild'], 0, []]);
});

test('keeps the last value of a flag, and all values of a repeatable one', () => {
  expect(parse('--port', '1', '--port', '2').flags.get('--port')).toEqual(['2']);
  expect(parse('--env-file', 'a', '--env-file', 'b').flags.get('--env-file')).toEqual(['a', 'b']);
});

test('accepts a value that begins with a dash, unless it is a known flag', () => {
  expect(parse('--node-args', '--max-old-space-size=64').flags.get('--node-args')).toEqual(['--max-old-space-size=64']);
  expect(parse('--port', '--json').problems).toEqual(['--port needs a value']);
  expect(parse('--node-args', '--json').flags.get('--node-args')).toEqual(['--json']);
});

test('reports every mistake', () => {
  expect(parse('--prot', '80', '--json=yes', '--wild', '--port').problems).toEqual([
    'unknown option --prot: did you mean --port?',
    '--json takes no value, but has "yes"',
    'unknown option --wild',
    '--port needs a value',
  ]);
});

test.each(['--domain', '--drop-domain'])('names the command that takes %s, and skips the name after it', (flag) => {
  expect(parse('app.mjs', flag, 'shop.example')).toMatchObject({
    words: ['app.mjs'],
    problems: [expect.stringContaining(`unknown option ${flag}: only \`limpet service install\` accepts it`)],
  });
});

test('takes the word after a toggle as its value if it means yes or no', () => {
  const toggles = new Map([['--watch', 'toggle'] as const, ['--http2', 'toggle'] as const]);
  const { words, flags } = parseArguments(['--watch', 'No', '--http2', 'app.js'], toggles);
  expect([words, Object.fromEntries(flags)]).toEqual([['app.js'], { '--watch': ['No'], '--http2': [''] }]);
});

test("says that a toggle takes no value if another word follows it after the app's file", () => {
  expect(parse('app.js', '--watch', 'src')).toMatchObject({
    words: ['app.js'],
    problems: ['--watch takes no value, but has "src": leave that out'],
  });
  expect(parse('npm', '--watch', 'start')).toMatchObject({ words: ['npm', 'start'], problems: [] });
});
