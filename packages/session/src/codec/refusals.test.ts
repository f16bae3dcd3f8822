import { type SessionId, sessionLimitsDefault, WorkingRecord } from '@limpet/core';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { warnOnce } from '../engine/request-errors.ts';
import { jsonValues, typedValues } from '../store/values.ts';
import { assertAttributeFits, depthMax, encode, watchSize } from './codec.ts';

const nested = (levels: number): unknown => JSON.parse('['.repeat(levels) + ']'.repeat(levels));

describe.each([
  ['session()', (value: unknown) => encode('draft', value)],
  ['a store that keeps JSON', (value: unknown) => jsonValues.store('draft', value, undefined)],
  ['a store that keeps types', (value: unknown) => typedValues.store('draft', value, undefined)],
])('nested data in %s', (_, store) => {
  test('is stored up to the limit', () => {
    expect(store(nested(depthMax))).toBeDefined();
  });

  test.each([depthMax + 1, 100_000])('is refused as too large, with the limit, at %i levels', (levels) => {
    const message = expect.stringContaining('may be nested 200 levels deep, and "draft" is deeper');
    expect(() => store(nested(levels))).toThrow(expect.objectContaining({ code: 'LIMPET_SESSION_TOO_LARGE', message }));
  });
});

describe('the name of an attribute', () => {
  const name = 'a\nlimpet: forged';
  const shown = 'a\\u000alimpet: forged';
  const limits = { ...sessionLimitsDefault, bytesMax: 10, warnBytes: 10 };

  test('cannot split the message of an error', () => {
    expect(() => encode(name, () => {})).toThrow(shown);
    expect(() => encode('map', new Map([[name, () => {}]]))).toThrow(shown);
    expect(() => encode(name, nested(depthMax + 1))).toThrow(shown);
    expect(() => jsonValues.store(name, 1n, undefined)).toThrow(shown);
    expect(() => assertAttributeFits(name, 'value', 100, limits)).toThrow(shown);
  });

  test('cannot split a warning', () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const session = new WorkingRecord('an id' as SessionId);
    session.attributes.set(name, encode(name, 'value'));
    session.bytes = 100;
    watchSize(session, limits);
    warnOnce('LIMPET_LATE_CHANGE', `"${name}" was changed`);
    expect(warn.mock.calls.map(([text]) => text)).toEqual([1, 2].map(() => expect.stringContaining(shown)));
  });
});
