import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { runInNewContext } from 'node:vm';
import { buildSync } from 'esbuild';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { decode, encode } from './codec.ts';

afterEach(() => vi.useRealTimers());

describe('the codec under fake timers', () => {
  const bytes = encode('x', { at: new Date(5) });

  test.each([
    ['useFakeTimers', () => vi.useFakeTimers({ now: 5 })],
    ['setSystemTime', () => vi.setSystemTime(5)],
  ])('encodes a Date of %s like a real one', (_, fake) => {
    fake();
    expect(encode('x', { at: new Date() })).toEqual(bytes);
    expect(encode('x', decode(bytes))).toEqual(bytes);
  });

  test('encodes a Date of fake timers that are off again', () => {
    vi.useFakeTimers({ now: 5 });
    const at = new Date();
    vi.useRealTimers();
    expect(encode('x', { at })).toEqual(bytes);
  });

  test("refuses a Date of the app's own class", () => {
    class Deadline extends Date {}
    vi.useFakeTimers();
    expect(() => encode('x', new Deadline())).toThrow('an instance of Deadline');
  });
});

describe('the codec in a realm of its own, as under Jest', () => {
  const entryPoints = [fileURLToPath(new URL('codec.ts', import.meta.url))];
  const [codec] = buildSync({
    entryPoints,
    bundle: true,
    platform: 'node',
    globalName: 'codec',
    format: 'iife',
    write: false,
  }).outputFiles;
  const globals = { require: createRequire(import.meta.url), Buffer, TextEncoder, TextDecoder, URL, process };
  const inRealm = (code: string, before = ''): unknown =>
    runInNewContext(`${before}; ${codec?.text}; const again = (x) => codec.decode(codec.encode('x', x)); ${code}`, {
      ...globals,
    });

  test('returns each part of a value with the class of that realm', () => {
    const classes = inRealm(`
      const value = { list: [new Map([[new Date(5), new Set([/a/, Object(1)])]])], view: new Int16Array(2), constructor: Buffer.from('a') };
      value.self = value;
      const back = again(value);
      const [[key, [pattern, boxed]]] = back.list[0];
      const found = [back, back.list, back.list[0], key, back.list[0].get(key), pattern, boxed, back.view, back.view.buffer, back.constructor];
      const types = [Object, Array, Map, Date, Set, RegExp, Number, Int16Array, ArrayBuffer, Buffer];
      types.filter((type, at) => Object.getPrototypeOf(found[at]) !== type.prototype).map((type) => type.name).join();
    `);
    expect(classes).toBe('');
  });

  test('takes real Dates if fake timers were on before it was loaded', () => {
    const before = 'const Real = Date; globalThis.Date = class Fake extends Real {}';
    const code = '[new Date(5), new Real(5)].every((at) => Object.getPrototypeOf(again(again(at))) === Real.prototype)';
    expect(inRealm(code, before)).toBe(true);
  });
});
