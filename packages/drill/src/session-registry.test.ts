import { describe, expect, test } from 'vitest';
import { idleMsFor, SessionRegistry } from './session-registry.ts';

const timeouts = { idleMs: 120_000, absoluteMs: 3_600_000, deadlineMs: 10_000 };
/** An idle timeout of two minutes, twice its grace, and `endedMarginMs`. */
const rememberedMs = 120_000 + 2 * 5_000 + 60_000;

describe("the registry of a drill's sessions", () => {
  test('counts a session as alive until its sign-out, and then as a tombstone', () => {
    const registry = new SessionRegistry(10, timeouts);
    registry.began(0);
    expect([registry.alive(1), registry.held(1)]).toEqual([1, 1]);
    registry.hasEnded(1_000);
    expect([registry.alive(1_000), registry.held(1_000)]).toEqual([0, 1]);
    expect(registry.held(1_000 + rememberedMs - 1)).toBe(1);
    expect(registry.held(1_000 + rememberedMs)).toBe(0);
    expect([registry.made, registry.ended, registry.aliveMost, registry.heldMost]).toEqual([1, 1, 1, 1]);
  });

  test('counts an abandoned session until its idle timeout and its tombstone are over', () => {
    const registry = new SessionRegistry(10, timeouts);
    registry.began(0);
    registry.isLeft(0);
    expect(registry.alive(120_000 + rememberedMs - 1)).toBe(1);
    expect(registry.held(120_000 + rememberedMs)).toBe(0);
    expect(registry.left).toBe(1);
  });

  test('does not count a refused sign-in', () => {
    const registry = new SessionRegistry(10, timeouts);
    registry.began(0);
    registry.neverWas();
    expect([registry.made, registry.held(0)]).toEqual([0, 0]);
  });

  test('holds at most four entries for each user, and has room again when tombstones expire', () => {
    const registry = new SessionRegistry(10, timeouts);
    let isIn = false;
    for (let now = 0; now < 10_000_000; now += 500) {
      if (isIn) registry.hasEnded(now);
      isIn = registry.hasRoom(now);
      if (isIn) registry.began(now);
    }
    expect(registry.heldMost).toBe(40);
    expect(registry.made).toBeGreaterThan(1_000);
  });

  test('stops optional sign-outs at three quarters of the bound, but allows required ones', () => {
    const registry = new SessionRegistry(10, timeouts);
    for (let made = 0; made < 29; made += 1) registry.began(0);
    expect(registry.isRoomy(0)).toBe(true);
    registry.began(0);
    expect([registry.isRoomy(0), registry.hasRoom(0)]).toEqual([false, true]);
  });

  test('does not rely on a session that is near its idle or its absolute timeout', () => {
    const registry = new SessionRegistry(10, timeouts);
    expect(registry.isSurelyThere(0, 0, 95_000)).toBe(true);
    expect(registry.isSurelyThere(0, 0, 96_000)).toBe(false);
    expect(registry.isSurelyThere(2_879_000, 0, 2_880_000)).toBe(false);
    expect([registry.isOld(0, 1_440_000), registry.isOld(0, 1_440_001)]).toEqual([false, true]);
  });
});

test('sets the idle timeout to two minutes, or to forty rounds of all sessions', () => {
  expect(idleMsFor({ sessions: 200, rate: 600 })).toBe(120_000);
  expect(idleMsFor({ sessions: 70_000, rate: 700 })).toBe(4_000_000);
});
