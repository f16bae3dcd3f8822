import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { findLine } from './fields.ts';
import { parseJson } from './json-text.ts';

test('reads plain JSON as JSON.parse does', async () => {
  const same = (value: unknown, indent: string | undefined) => {
    expect(parseJson(JSON.stringify(value, null, indent)).value).toEqual(JSON.parse(JSON.stringify(value)));
  };
  await fc.assert(fc.property(fc.jsonValue(), fc.constantFrom(undefined, '\t', '  '), same));
});

test('reads comments and trailing commas, and keeps the same characters inside strings', () => {
  const text = `{ // the shop
    "port": 3000, /* and
    its name */ "host": "a//b/*c*/,}", "paths": ["/a", "/b",],
  }`;
  expect(parseJson(text).value).toEqual({ port: 3000, host: 'a//b/*c*/,}', paths: ['/a', '/b'] });
});

test('reads no-break spaces between tokens as blanks, and keeps those in a string', () => {
  expect(parseJson('{\u00a0"host":\u00a0"a\u00a0b" }').value).toEqual({ host: 'a\u00a0b' });
});

test.each([
  ['{ "n1": 1,\n  "n1": 2 }', 'the key "n1" appears twice at line 2, column 3: keep one of the two'],
  ['{ "a": [{ "b": 1, "\\u0062": 2 }] }', /^the key "b" appears twice/],
  ['{ "port": 1 "host": 2 }', 'comma expected at line 1, column 13: JSON needs double quotes around keys'],
  ['{ "port": 1', 'close brace expected at line 1, column 12'],
  ['{ port: 1 }', 'invalid symbol at line 1, column 3'],
  ['{\r\n"host": localhost }', 'invalid symbol at line 2, column 9'],
  ['{ "port" 1 }', 'colon expected at line 1, column 10'],
  ['{ "port": 1 } }', 'end of file expected at line 1, column 15'],
  ['[1,,2]', 'value expected at line 1, column 4'],
  ['', 'value expected at line 1, column 1'],
  ['/* open', 'unexpected end of comment at line 1, column 1'],
])('refuses %j with its line and column', (text, message) => expect(() => parseJson(text)).toThrow(message));

test('finds the line of a key, or of its nearest parent', () => {
  const { keys } = parseJson('{\n"port": 1,\n"pools": {\n"shop": {\n"upstream": {} } } }');
  const paths = [['port'], ['pools', 'shop', 'upstream'], ['pools', 'shop', 'hosts'], ['none']];
  expect(paths.map((path) => findLine(keys, path))).toEqual([2, 5, 4, null]);
});
