import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { options } from '../options/options.ts';
import { findProblems } from '../parsing/fields.ts';

/** Lines built from these fragments get past the first validation. */
const pieces = [
  'n1',
  '=',
  ';',
  ',',
  'http://a',
  'https://[::1]:1',
  '/x',
  'weight',
  'learn',
  'cookie',
  'route',
  'every',
  '2s',
  '0',
  '@',
  ' ',
  '__proto__',
  'kind',
  'of',
];
const line = fc.array(fc.constantFrom(...pieces), { maxLength: 12 }).map((some) => some.join(''));
const leaf = fc.oneof(line, fc.jsonValue({ maxDepth: 1 }));
const keys = fc.constantFrom(
  'n1',
  'url',
  'weight',
  'kind',
  'cookie',
  'path',
  'upstream',
  'stickiness',
  'healthCheck',
  'constructor',
  'toString',
  '__proto__',
);
const level = fc.oneof(leaf, fc.dictionary(keys, leaf), fc.array(leaf, { maxLength: 3 }));
const written = fc.oneof(level, fc.dictionary(keys, level), fc.array(level, { maxLength: 3 }));

test.each([
  'upstream',
  'stickiness',
  'versions',
  'healthCheck',
  'pools',
  'preset',
  'idle',
  'watch',
  'replayable',
] as const)('reads any input for %s as a value or as problems with a text', async (name) => {
  const { reader } = options[name];
  await fc.assert(
    fc.property(written, (value) => {
      const found = reader.read(value, '/a');
      const problems = reader.inspect?.(value, '/a').problems ?? [];
      if (found === undefined) expect(findProblems(reader, value, '/a')[0]?.says).toMatch(/^[ :]\S?.{5}/s);
      else expect(problems).toEqual([]);
    }),
    { numRuns: 500 },
  );
});
