import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { sipHash, sipKey } from '../base/siphash.ts';
import {
  formatSessionId,
  parseSessionId,
  placementOf,
  sessionIdCharacters,
  shortHash,
  unsigned,
  versionSlotMax,
} from './session-id.ts';

const signing = sipKey(new Uint8Array(16).fill(1));
const former = sipKey(new Uint8Array(16).fill(2));
const foreign = sipKey(new Uint8Array(16).fill(3));

const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
const parts = fc.record({
  versionSlot: fc.integer({ min: 0, max: versionSlotMax }),
  placement: fc.uint8Array({ minLength: 5, maxLength: 5 }),
  random: fc.uint8Array({ minLength: 16, maxLength: 16 }),
});
const example = formatSessionId(
  { versionSlot: 0, placement: Uint8Array.of(1, 2, 3, 4, 5), random: new Uint8Array(16).fill(9) },
  signing,
);

describe('a session id', () => {
  test('never changes for known parts and a known key', () => {
    expect(example).toBe('EAECAwQFCQkJCQkJCQkJCQkJCQkJCQ1BEQWCQhoW');
    expect(shortHash(example)).toBe('ecbe225e');
  });

  test('has 40 base64url characters that parse back to its placement', async () => {
    await fc.assert(
      fc.property(parts, (input) => {
        const id = formatSessionId(input, signing);
        expect(id).toMatch(/^[A-Za-z0-9_-]{40}$/);
        expect(parseSessionId(id, [signing])).toBe(id);
        expect(placementOf(id)).toEqual(input.placement);
        const bytes = new Uint8Array(Buffer.from(id, 'base64url'));
        expect(bytes[0]).toBe(0x10 | input.versionSlot);
        expect(bytes.subarray(6, 22)).toEqual(input.random);
      }),
    );
  });

  test('verifies with each of several keys, and with no other', () => {
    const old = formatSessionId({ versionSlot: 3, placement: new Uint8Array(5), random: new Uint8Array(16) }, former);
    expect(parseSessionId(old, [signing, former])).toBe(old);
    expect(parseSessionId(example, [signing, former])).toBe(example);
    expect(parseSessionId(old, [signing])).toBeNull();
    expect(parseSessionId(example, [foreign])).toBeNull();
    expect(parseSessionId(example, [])).toBeNull();
    expect(parseSessionId(example, [signing, signing])).toBe(example);
  });

  test('is refused when any one character is changed', () => {
    for (let at = 0; at < sessionIdCharacters; at++) {
      for (const character of `${alphabet}=+/. ;\u0000é\u{d800}`) {
        if (character === example[at]) continue;
        const changed = example.slice(0, at) + character + example.slice(at + 1);
        expect(parseSessionId(changed, [signing])).toBeNull();
      }
    }
  });

  test('is refused with another version, even with a valid MAC', () => {
    const signed = (first: number) => {
      const bytes = Buffer.alloc(30, 5);
      bytes[0] = first;
      const mac = sipHash(signing, bytes, 22);
      bytes.writeUInt32LE(mac.low, 22);
      bytes.writeUInt32LE(mac.high, 26);
      return bytes.toString('base64url');
    };
    for (let versionSlot = 0; versionSlot <= versionSlotMax; versionSlot++) {
      expect(parseSessionId(signed(0x10 | versionSlot), [signing])).toBe(signed(0x10 | versionSlot));
      for (const version of [0, 2, 3, 5, 9, 15]) {
        expect(parseSessionId(signed((version << 4) | versionSlot), [signing])).toBeNull();
      }
    }
  });

  test('is null for arbitrary text, without an exception', async () => {
    const text = fc.oneof(
      fc.string({ unit: 'binary', maxLength: 90 }),
      fc.string({ unit: fc.constantFrom(...alphabet), minLength: 40, maxLength: 40 }),
      fc.string({ unit: 'grapheme', minLength: 40, maxLength: 40 }),
    );
    await fc.assert(fc.property(text, (input) => parseSessionId(input, [signing, former]) === null));
    expect(parseSessionId(`${example}=`, [signing])).toBeNull();
    expect(parseSessionId('', [signing])).toBeNull();
  });

  test('cannot be made from parts of the wrong size', () => {
    const good = { versionSlot: 0, placement: new Uint8Array(5), random: new Uint8Array(16) };
    expect(() => formatSessionId({ ...good, versionSlot: 16 }, signing)).toThrow('version slot');
    expect(() => formatSessionId({ ...good, placement: new Uint8Array(6) }, signing)).toThrow('placement');
    expect(() => formatSessionId({ ...good, random: new Uint8Array(15) }, signing)).toThrow('random');
  });

  test('has a name in logs of 8 hex digits that reveals no part of it', () => {
    const names = new Set<string>();
    for (let n = 0; n < 1000; n++) {
      const random = new Uint8Array(16);
      random[0] = n;
      random[1] = n >>> 8;
      const id = formatSessionId({ versionSlot: 0, placement: new Uint8Array(5), random }, signing);
      expect(shortHash(id)).toMatch(/^[0-9a-f]{8}$/);
      names.add(shortHash(id));
    }
    expect(names.size).toBe(1000);
  });
});

describe('a session id that an app has signed', () => {
  const signature = `${'a+/B9'.repeat(8)}xyz`;
  const encoded = encodeURIComponent(signature);
  test.each([
    ['express-session', `s%3A${example}.${encoded}`],
    ['lower case escapes', `s%3a${example}.${encoded.replaceAll('%2B', '%2b').replaceAll('%2F', '%2f')}`],
    ['not encoded', `s:${example}.${signature}`],
    ['@fastify/session', `${example}.${encoded}`],
    ['bare', example],
  ])('is found in %s', (_, value) => {
    expect(unsigned(value)).toBe(example);
  });

  test.each([
    ['no signature', `s%3A${example}`],
    ['a short one', `s%3A${example}.${encoded.slice(1)}`],
    ['a long one', `s%3A${example}.a${encoded}`],
    ['something behind it', `s%3A${example}.${encoded};`],
    ['another character in it', `s%3A${example}.-${encoded.slice(1)}`],
    ['escapes that need none', `%73%3A${example}.${encoded}`],
    ['twice encoded', `s%253A${example}.${encoded}`],
    ['another prefix', `j%3A${example}.${encoded}`],
    ['S instead of s', `S%3A${example}.${encoded}`],
    ['quotes', `"s%3A${example}.${encoded}"`],
    ['a short id', `s%3A${example.slice(1)}.${encoded}`],
  ])('is not found in %s', (_, value) => {
    expect(unsigned(value)).toBe(value);
    expect(parseSessionId(unsigned(value), [signing])).toBeNull();
  });
});
