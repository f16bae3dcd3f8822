import { firstCanarySlot } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { decideSharedVersion, type OwnVersions, type SharedSessionFacts } from './shared-versions.ts';

const [kept, usual, canary, canaryWithoutShare, foreignCanary] = [
  0,
  1,
  firstCanarySlot,
  firstCanarySlot + 1,
  firstCanarySlot + 2,
];
const versions: OwnVersions = {
  usualVersionSlot: usual,
  isCanary: (slot) => slot === canary || slot === canaryWithoutShare,
  isKept: (slot) => slot === kept,
  hasShare: (slot) => slot === canary,
};
const decide = (facts: Partial<SharedSessionFacts>) =>
  decideSharedVersion(versions, {
    created: usual,
    served: usual,
    inCookie: 'no-cookie',
    isPinned: false,
    isInPage: false,
    ...facts,
  });

describe('a session that several machines serve', () => {
  test('stays at a canary unless its cookie names another version', () => {
    const cookies = ['no-cookie', canary, usual, 'not-here'] as const;
    expect(cookies.map((inCookie) => decide({ served: canary, inCookie }))).toEqual([null, null, usual, usual]);
  });

  test('moves to the canary in its cookie only if it began in a canary, and this one has a share', () => {
    expect(decide({ created: foreignCanary, inCookie: canary })).toBe(canary);
    expect(decide({ created: usual, inCookie: canary })).toBeNull();
    expect(decide({ created: foreignCanary, inCookie: canaryWithoutShare })).toBeNull();
  });

  test('moves to a kept version only for a request of an old page', () => {
    expect([true, false].map((isInPage) => decide({ inCookie: kept, isInPage }))).toEqual([kept, null]);
  });

  test('is not taken back by a late request after a page load has placed it', () => {
    expect(decide({ inCookie: kept, isInPage: true, isPinned: true })).toBeNull();
  });

  test('leaves a kept version when its page was loaded at another machine', () => {
    expect(decide({ served: kept, inCookie: usual, isInPage: true, isPinned: true })).toBe(usual);
  });
});
