import { randomBytes } from 'node:crypto';
import { formatSessionId, labelPortable, sipKey } from '@limpet/core';
import { expect, test, vi } from 'vitest';
import { Seal } from '../sealed/seal.ts';
import { decode, encode } from './codec.ts';

// Writes as Node 27 does, and reads as the Node that runs the test.
vi.mock('node:v8', async (original) => {
  const v8 = await original<typeof import('node:v8')>();
  return { ...v8, serialize: (value: unknown) => v8.serialize(value).fill(16, 1, 2) };
});

test.each([7, 'ada', { cart: [1, 2] }, new ArrayBuffer(300)])(
  'stores the attribute %o of V8 format 16 as format 15',
  (value) => {
    const bytes = encode('a', value);
    expect([bytes[1], decode(bytes)]).toEqual([15, value]);
  },
);

test('seals a cookie with V8 format 16 so that an older Node opens it', () => {
  const secret = randomBytes(16);
  const id = formatSessionId({ versionSlot: 0, placement: randomBytes(5), random: randomBytes(16) }, sipKey(secret));
  const contents = { id, version: 1, createdAt: 1, expiresAt: 2, touchedAt: 1, attributes: new Map() };
  const seal = new Seal([secret], 'sid');
  expect(seal.open(seal.seal(contents))).toEqual(contents);
});

test('keeps the label of the unknown V8 format 17', () => {
  expect([...labelPortable(Uint8Array.of(255, 17, 48))]).toEqual([255, 17, 48]);
});
