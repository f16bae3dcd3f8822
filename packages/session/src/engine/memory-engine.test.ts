import { randomBytes } from 'node:crypto';
import { bounds, emptyInput, sipKey } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { describeEngine, nextRequest } from './engine-compliance.test-suite.ts';
import { MemoryEngine, tombstonesMax } from './memory-engine.ts';

const idleMs = 60_000;
const absoluteMs = 300_000;
const keyLifeMs = 40_000;

function make() {
  let now = 1_000_000;
  const engine = new MemoryEngine({
    macKeys: [sipKey(randomBytes(16))],
    idleMs,
    absoluteMs,
    keyLifeMs,
    now: () => now,
  });
  return {
    engine,
    idleMs,
    absoluteMs,
    keyLifeMs,
    advance: (ms: number) => {
      now += ms;
    },
    stop: () => {},
  };
}

describeEngine('memory', make);

const nothing = {
  change: { set: new Map(), remove: [] },
  destroy: false,
  carries: [],
  answer: null,
  keyed: null,
  bury: null,
};

describe('the memory engine', () => {
  test('keeps the request log of a busy session within its bounds', () => {
    const { engine } = make();
    const first = nextRequest();
    const held = engine.create(engine.mint(null), first);
    const requests = Array.from({ length: bounds.logEntriesMax + 50 }, () => nextRequest());
    for (const request of requests) {
      engine.open(held.id, request);
      engine.commit(held, request, { ...nothing, answer: new Uint8Array(bounds.logResponseBytesMax / 8) });
      engine.close(held.id, request);
    }
    const entries = requests.map((request) => held.log.get(request) ?? null).filter((entry) => entry !== null);
    expect(entries).toHaveLength(bounds.logEntriesMax);
    expect(entries.filter((entry) => entry.response !== null)).toHaveLength(8);
  });

  test('keeps the tombstones of many logouts within their bound, and counts nothing else', () => {
    const { engine } = make();
    for (let index = 0; index < tombstonesMax + 20; index += 1) {
      const request = nextRequest();
      const held = engine.create(engine.mint(null), request);
      engine.commit(held, request, { ...nothing, change: { set: new Map([['a', new Uint8Array(10)]]), remove: [] } });
      expect(engine.counts.bytes).toBe(11);
      engine.commit(held, request, { ...nothing, destroy: true });
      engine.close(held.id, request);
    }
    expect(engine.counts).toEqual({ sessions: 0, tombstones: tombstonesMax, running: 0, bytes: 0 });
  });

  test('neither lists nor counts expired sessions, and frees them at a later commit', () => {
    const { engine, advance } = make();
    const create = (): void => {
      const request = nextRequest();
      const held = engine.create(engine.mint(null), request);
      engine.commit(held, request, { ...nothing, change: { set: new Map([['a', new Uint8Array(1)]]), remove: [] } });
      engine.close(held.id, request);
    };
    const afterExpiry = <Result>(read: () => Result): Result => {
      create();
      advance(idleMs + 1);
      return read();
    };
    expect(afterExpiry(() => [...engine.ids()])).toEqual([]);
    expect(afterExpiry(() => engine.endAll('a', () => true))).toBe(0);
    afterExpiry(create);
    expect(engine.counts.sessions).toBe(1);
  });

  test('accepts the ids of an old key after a new one was added', () => {
    const [older, newer] = [sipKey(randomBytes(16)), sipKey(randomBytes(16))];
    const before = new MemoryEngine({ macKeys: [older], idleMs, absoluteMs });
    const after = new MemoryEngine({ macKeys: [newer, older], idleMs, absoluteMs });
    const id = before.mint(null);
    expect(after.parse(id)).toBe(id);
    expect(before.parse(after.mint(null))).toBeNull();
  });
});

test('keeps a session that was used while a test had set the clock back', () => {
  const { engine, advance } = make();
  const [id, request] = [engine.mint(null), nextRequest()];
  const handle = engine.create(id, request);
  engine.commit(handle, request, emptyInput);
  advance(-2 * idleMs);
  engine.touch(handle);
  engine.close(id, request);
  advance(2 * idleMs);
  expect(engine.open(id, nextRequest())).toBe(handle);
});
