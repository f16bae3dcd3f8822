import { serialize } from 'node:v8';
import { describe, expect, test } from 'vitest';
import { encode } from './codec.ts';
import { isSameValue } from './same-value.ts';

/** V8 keeps two bytes per character for a part of such a string. */
const wide = (text: string): string => `${text}€`.slice(0, -1);
const text = 'a text that is long enough to be sliced';

/** A whole number in an array of doubles, which V8 writes as a double. */
function wholeDouble(): number[] {
  const numbers = [0.5];
  numbers[0] = 20;
  return numbers;
}

const cycle = (): object => {
  const line: Record<string, unknown> = {};
  return Object.assign(line, { line });
};

/** The two encodings part at the array's tag, so only the decoded values can decide. */
const compare = (a: unknown, b: unknown): boolean => isSameValue(serialize([a]), serialize(new Array(1).fill(b)));

describe('two encodings', () => {
  test.for<[string, () => unknown]>([
    ['a whole number that is held as a double', wholeDouble],
    ['a string with two bytes per character', () => wide(text)],
    ['such a string after padding', () => ({ ab: wide(text) })],
    ['a dense array', () => [1, 2]],
    ['a value that differs only after many blocks', () => ({ note: 'n'.repeat(5_000), list: [1] })],
  ])('hold the same value for %s', ([, make]) => {
    const [byV8, byLimpet] = [serialize(make()), encode('value', make())];
    expect(Buffer.compare(byV8, byLimpet)).not.toBe(0);
    expect([isSameValue(byV8, byLimpet), isSameValue(byLimpet, byV8)]).toEqual([true, true]);
  });

  const line = {};
  const pairs: [string, unknown, unknown][] = [
    ['0 and -0', 0, -0],
    ['NaN and null', Number.NaN, null],
    ['a number and its text', 1, '1'],
    ['a number and a BigInt', 1, 1n],
    ['the order of keys', { a: 1, b: 1 }, { b: 1, a: 1 }],
    ['an undefined key and none', { a: undefined }, {}],
    ['a hole and undefined', new Array(1), [undefined]],
    ['the length of an array', new Array(1), new Array(2)],
    ["an array's named property", Object.assign([], { a: 1 }), []],
    ['the time of a Date', new Date(1), new Date(2)],
    ['an invalid Date', new Date(Number.NaN), new Date(0)],
    ['a Date and an object', new Date(1), {}],
    ["the order of a Map's keys", new Map().set(1, 0).set(2, 0), new Map().set(2, 0).set(1, 0)],
    ["the order of a Set's values", new Set([1, 2]), new Set([2, 1])],
    ['a Map and a Set', new Map([[1, 2]]), new Set([1, 2])],
    ['a shared object and two equal ones', [line, line], [{}, {}]],
    ['a cycle and a chain', cycle(), { line: cycle() }],
    ['bytes', Buffer.from('a'), Buffer.from('b')],
    ['the class of bytes', Buffer.from('a'), Uint8Array.of(97)],
    ['the flags of a RegExp', /a/, /a/g],
  ];

  test.for(pairs)('hold other values if they differ in %s', ([, a, b]) => {
    expect([compare(a, b), compare(b, a)]).toEqual([false, false]);
    expect([compare(a, a), compare(b, b)]).toEqual([true, true]);
  });

  test('hold other values if one is damaged', () => {
    expect(isSameValue(serialize([1, 2]).subarray(0, 4), encode('value', [1, 2]))).toBe(false);
  });
});
