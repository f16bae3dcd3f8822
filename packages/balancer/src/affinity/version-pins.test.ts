import type { VersionPlan } from '@limpet/core';
import { formatSessionId, sipKey } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { VersionPins } from './version-pins.ts';

const key = sipKey(new Uint8Array(16).fill(3));
const plan: VersionPlan = {
  header: 'x-version',
  cookie: 'release',
  main: 'v1',
  shares: { v1: 0, v2: 5 },
  versionSlots: { v1: 0, v2: 7 },
};
const pinsOf = (changed: Partial<VersionPlan> = {}) => new VersionPins({ ...plan, ...changed }, key, [key]);
const visitWith = (fields: Readonly<Record<string, string>> = {}) => ({
  method: 'GET',
  headerNames: Object.keys(fields),
  target: '/',
  address: '192.0.2.1',
  isSecure: false,
  header: (name: string) => fields[name],
});
const moment = { nowMs: 1_000_000, draws: [0, 0, 0] } as const;
const pairOf = (setCookie: string | null): string => setCookie?.split(';')[0] ?? '';

test('keeps a user without a session on the drawn version when the shares change', () => {
  const first = pinsOf().assign(visitWith(), moment, 0.01);
  expect(first.versionSlot).toBe(7);
  const again = visitWith({ cookie: `theme=dark; ${pairOf(first.setCookie)}` });
  expect(pinsOf().assign(again, moment, 0.99)).toEqual({ versionSlot: 7, setCookie: null });
  expect(pinsOf({ shares: { v1: 0, v2: 0 } }).assign(again, moment, 0.99).versionSlot).toBe(7);
  expect(pinsOf().assign(visitWith(), moment, 0.99).versionSlot).toBe(0);
});

test('draws no version for a user with a sealed session, who stays in a canary only if the session has begun there', () => {
  const builds = { v1: { digest: 'a', isCanary: false }, v2: { digest: 'b', isCanary: true } };
  const pins = pinsOf({ builds });
  const slotFor = (versionSlot: number, draw: number, fields = {}): number => {
    const id = formatSessionId({ versionSlot, placement: new Uint8Array(5), random: new Uint8Array(16) }, key);
    return pins.assign(visitWith(fields), moment, draw, id).versionSlot;
  };
  expect([slotFor(0, 0.01), slotFor(3, 0.01), slotFor(7, 0.99)]).toEqual([0, 0, 7]);
  expect(slotFor(0, 0.99, { cookie: pairOf(pins.pin(visitWith(), 'v2', moment)) })).toBe(7);
});

test('prefers header and cookie to the pinned version, and forgets a version that is gone', () => {
  const seen = pairOf(pinsOf().assign(visitWith(), moment, 0.01).setCookie);
  expect(pinsOf().assign(visitWith({ cookie: seen, 'x-version': 'v1' }), moment, 0.01).versionSlot).toBe(0);
  expect(pinsOf().assign(visitWith({ cookie: `${seen}; release=v1` }), moment, 0.01).versionSlot).toBe(0);
  expect(
    pinsOf({ shares: { v1: 0 }, versionSlots: { v1: 0 } }).assign(visitWith({ cookie: seen }), moment, 0.01)
      .versionSlot,
  ).toBe(0);
});

test('gives a request of a page that shows no version the new one, unless its browser has only the cookie of a node', () => {
  const pins = pinsOf({ main: 'v2', shares: {}, versionSlots: { v2: 7 }, kept: [{ name: 'v1', versionSlot: 0 }] });
  const slotFor = (cookie: string) =>
    pins.assign(visitWith({ 'sec-fetch-dest': 'script', cookie }), moment, 0).versionSlot;
  expect(['', '_ga=1', 'limpet-node=x', pairOf(pins.pin(visitWith(), 'v1', moment))].map(slotFor)).toEqual([
    7, 7, 0, 0,
  ]);
});

test("gives a page's POST without any cookie the old version, unless it comes from another origin", () => {
  const pins = pinsOf({ main: 'v2', shares: {}, versionSlots: { v2: 7 }, kept: [{ name: 'v1', versionSlot: 0 }] });
  const slotFor = (site: string) =>
    pins.assign({ ...visitWith({ 'sec-fetch-dest': 'empty', 'sec-fetch-site': site }), method: 'POST' }, moment, 0)
      .versionSlot;
  expect(['same-origin', 'same-site', 'cross-site'].map(slotFor)).toEqual([0, 7, 7]);
});

test('ignores a forged version cookie', () => {
  const forged = visitWith({ cookie: `limpet-version=${'A'.repeat(36)}` });
  expect(pinsOf().assign(forged, moment, 0.99)).toMatchObject({
    versionSlot: 0,
    setCookie: expect.stringMatching(/^limpet-version=/),
  });
});

test('gives a canary none of the users of an earlier version of the same name', () => {
  const cookie = pairOf(pinsOf({ versionSlots: { v1: 0, v2: 6 } }).pin(visitWith(), 'v2', moment));
  expect(pinsOf({ shares: {} }).assign(visitWith({ cookie }), moment, 0).versionSlot).toBe(0);
});

test('gives a canary that is started again none of its users from before its recall, where machines share the store', () => {
  const builds = { v1: { digest: 'a', isCanary: false }, v2: { digest: 'b', isCanary: true } };
  const first = pinsOf({ builds, versionSlots: { v1: 0, v2: 9 } });
  const former = visitWith({ cookie: pairOf(first.pin(visitWith(), 'v2', moment)) });
  // All of this happens within one second, and a cookie records only whole seconds.
  const again = pinsOf({ builds, versionSlots: { v1: 0, v2: 10 }, shares: {}, recalls: { v2: moment.nowMs + 100 } });
  const later = { ...moment, nowMs: moment.nowMs + 200 };
  const sealed = formatSessionId({ versionSlot: 9, placement: new Uint8Array(5), random: new Uint8Array(16) }, key);
  expect([sealed, null].map((id) => again.assign(former, later, 0, id).versionSlot)).toEqual([0, 0]);
  const linked = visitWith({ cookie: pairOf(again.pin(former, 'v2', later)) });
  expect(again.assign(linked, later, 0, sealed)).toEqual({ versionSlot: 10, setCookie: null });
});

describe('a deploy', () => {
  const move = { fromVersionSlot: 3, to: 'v3' };

  test('offers users without a session no choice of version', () => {
    expect(pinsOf({ shares: {}, versionSlots: { v3: 8 }, move }).isOpen).toBe(false);
  });

  test('keeps the users of the main version away from a canary', () => {
    const cookie = pairOf(pinsOf({ versionSlots: { v1: 3, v2: 7 } }).pin(visitWith(), 'v1', moment));
    const pins = pinsOf({ versionSlots: { v2: 7, v3: 8 }, move });
    expect(pins.isOpen).toBe(true);
    expect(pins.assign(visitWith({ cookie }), moment, 0)).toEqual({ versionSlot: 3, setCookie: null });
  });
});
