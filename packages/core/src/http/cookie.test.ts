import { parseCookie } from 'cookie';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { cookieValuesMax, readCookie } from './headers.ts';

const name = 'JSESSIONID';
const reference = (header: string, wanted: string): string | undefined =>
  parseCookie(header, { decode: (value) => value })[wanted];

describe('the cookie parser', () => {
  test('finds a value in the headers that browsers send', () => {
    expect(readCookie('JSESSIONID=abc', name)).toEqual(['abc']);
    expect(readCookie('a=b; JSESSIONID=abc; c=d', name)).toEqual(['abc']);
    expect(readCookie(' \tJSESSIONID \t=\t abc \t;c', name)).toEqual(['abc']);
    expect(readCookie('JSESSIONID=', name)).toEqual(['']);
    expect(readCookie('XJSESSIONID=a; JSESSIONIDX=b; jsessionid=c; a=JSESSIONID=d', name)).toEqual([]);
    expect(readCookie('JSESSIONID; a=b', name)).toEqual([]);
    expect(readCookie('', name)).toEqual([]);
    expect(readCookie(undefined, name)).toEqual([]);
  });

  test('returns every value of a repeated name, in order', () => {
    expect(readCookie('JSESSIONID=a; x=y; JSESSIONID=b;JSESSIONID=c=d', name)).toEqual(['a', 'b', 'c=d']);
  });

  test('leaves quotes and percent signs as they were sent', () => {
    expect(readCookie('JSESSIONID="a b"; JSESSIONID=%41', name)).toEqual(['"a b"', '%41']);
  });

  test('returns only the first few of thousands of values', () => {
    expect(readCookie('JSESSIONID=a;'.repeat(5000), name)).toHaveLength(cookieValuesMax);
    expect(readCookie(`${' '.repeat(60_000)}JSESSIONID${' '.repeat(60_000)};`.repeat(20), name)).toEqual([]);
  });

  test('reads the same first value as the cookie package, from any header', async () => {
    const fragment = fc.oneof(
      {
        weight: 6,
        arbitrary: fc.constantFrom('a', 'ab', 'b', '=', ';', '; ', ' ', '\t', '"', '%41', 'a=', 'ab=', '\u00a0'),
      },
      { weight: 1, arbitrary: fc.string({ unit: 'binary', maxLength: 3 }) },
    );
    const header = fc.array(fragment, { maxLength: 30 }).map((pieces) => pieces.join(''));
    await fc.assert(
      fc.property(header, fc.constantFrom('a', 'ab', 'b'), (input, wanted) => {
        expect(readCookie(input, wanted)[0]).toBe(reference(input, wanted));
      }),
      { numRuns: 5000 },
    );
  });

  test('returns all values of a name from any well-formed header', async () => {
    const word = fc.string({ unit: fc.constantFrom(...'abc-_.~!'), minLength: 1, maxLength: 3 });
    const pairs = fc.array(fc.tuple(word, word), { maxLength: cookieValuesMax });
    await fc.assert(
      fc.property(pairs, word, (list, wanted) => {
        const expected = list.filter(([key]) => key === wanted).map(([, value]) => value);
        expect(readCookie(list.map((pair) => pair.join('=')).join('; '), wanted)).toEqual(expected);
      }),
    );
  });
});
