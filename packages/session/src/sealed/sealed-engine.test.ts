import { randomBytes } from 'node:crypto';
import { type CommitInput, formatSessionId, placementOf, type RequestId, type SessionId, sipKey } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import type { Engine, SessionHandle, Verdict } from '../engine/engine.ts';
import { describeEngine, nextRequest } from '../engine/engine-compliance.test-suite.ts';
import { inputOf, valuesOf } from '../repository/repository-harness.test-suite.ts';
import { SealedEngine, type SealedEngineOptions } from './sealed-engine.ts';

const secret = randomBytes(16);
const [idleMs, absoluteMs, keyLifeMs] = [60_000, 300_000, 40_000];
const mint = (sibling: SessionId | null): SessionId =>
  formatSessionId(
    { versionSlot: 0, placement: sibling === null ? randomBytes(5) : placementOf(sibling), random: randomBytes(16) },
    sipKey(secret),
  );

const open = (options: Partial<SealedEngineOptions> = {}): SealedEngine =>
  new SealedEngine({ secrets: [secret], cookieName: 'JSESSIONID', generateId: mint, idleMs, absoluteMs, ...options });

/** A browser in front of the engine: it has a cookie per session, a new one after each commit, and sends it with each request. */
class Browser implements Engine {
  readonly cookies = new Map<SessionId, string>();
  readonly #engine: SealedEngine;
  readonly #held = new Map<RequestId, SessionHandle>();

  constructor(engine: SealedEngine) {
    this.#engine = engine;
  }

  mint(sibling: SessionId | null): SessionId {
    return this.#engine.mint(sibling);
  }
  parse(text: string): SessionId | null {
    return this.#engine.parse(text);
  }
  open(id: SessionId, request: RequestId): SessionHandle | null {
    const cookie = this.cookies.get(id);
    const held = cookie === undefined || this.parse(cookie) === null ? null : this.#engine.open(id, request);
    if (held !== null) this.#held.set(request, held);
    return held;
  }
  create(id: SessionId, request: RequestId): SessionHandle {
    return this.#engine.create(id, request);
  }
  commit(held: SessionHandle, request: RequestId, input: CommitInput): Verdict {
    const verdict = this.#engine.commit(held, request, input);
    if (input.bury !== null) this.cookies.delete(input.bury);
    this.#respond(held);
    return verdict;
  }
  safe(): Verdict {
    return this.#engine.safe();
  }
  findRequest() {
    return this.#engine.findRequest();
  }
  delivered(held: SessionHandle, request: RequestId): void {
    this.#engine.delivered(held, request);
  }
  touch(held: SessionHandle): void {
    this.#engine.touch(held);
  }
  close(id: SessionId, request: RequestId): void {
    const held = this.#held.get(request);
    if (held !== undefined) this.#respond(held);
    this.#engine.close(id, request);
  }

  #respond(held: SessionHandle): void {
    const request = nextRequest();
    const cookie = held.deleted ? null : this.#engine.sealer.seal(held, request, true);
    this.#engine.close(held.id, request);
    if (cookie === null) this.cookies.delete(held.id);
    else this.cookies.set(held.id, cookie);
  }
}

describeEngine(
  'sealed, with a browser',
  () => {
    let now = 1_000_000;
    const engine = new Browser(open({ now: () => now }));
    return {
      ...{ engine, idleMs, absoluteMs, keyLifeMs, stop: () => {} },
      advance: (ms) => {
        now += ms;
      },
    };
  },
  false,
);

/** A cookie with these values, as this engine gives it. */
function cookieOf(engine: SealedEngine, values: Readonly<Record<string, unknown>>): string {
  const request = nextRequest();
  const held = engine.create(engine.mint(null), request);
  engine.commit(held, request, inputOf(values));
  const cookie = engine.sealer.seal(held, request, false);
  engine.close(held.id, request);
  if (cookie === null) throw new Error('no cookie');
  return cookie;
}

function read(engine: SealedEngine, cookie: string): unknown {
  const [id, request] = [engine.parse(cookie), nextRequest()];
  const held = id === null ? null : engine.open(id, request);
  if (held !== null) engine.close(held.id, request);
  return valuesOf(held);
}

describe('a sealed cookie', () => {
  test('opens on another node with the same keys, with the types of its values', () => {
    const values = { user: 'one', at: new Date(5), tags: new Set(['a']), big: 12n };
    expect(read(open(), cookieOf(open(), values))).toEqual(values);
  });

  test('reveals nothing, and refuses any changed bit', () => {
    const engine = open();
    const cookie = cookieOf(engine, { user: 'readable' });
    const bytes = Buffer.from(cookie, 'base64url');
    expect(bytes.includes('readable')).toBe(false);
    for (let at = 0; at < bytes.length; at += 1) {
      const changed = Buffer.from(bytes);
      changed[at] = (changed[at] ?? 0) ^ 1;
      expect(read(engine, changed.toString('base64url'))).toBeNull();
    }
    for (const text of ['', 'A', cookie.slice(0, -4), engine.mint(null)]) expect(read(engine, text)).toBeNull();
  });

  test('does not open under another cookie name, or with a removed key', () => {
    const older = randomBytes(16);
    const cookie = cookieOf(open({ secrets: [older], generateId: generateIdBy(older) }), { n: 1 });
    expect(read(open({ secrets: [older], cookieName: 'OTHER' }), cookie)).toBeNull();
    expect(read(open({ secrets: [secret, older] }), cookie)).toEqual({ n: 1 });
    expect(read(open({ secrets: [secret] }), cookie)).toBeNull();
    const [engine, request] = [open({ secrets: [secret, older] }), nextRequest()];
    const held = engine.open(engine.parse(cookie) ?? mint(null), request);
    if (held === null) throw new Error('not opened');
    expect(read(engine, engine.sealer.seal(held, request, true) ?? '')).toEqual({ n: 1 });
  });

  test('is refused, with the sizes, when it would be too large', () => {
    expect(() => cookieOf(open(), { text: 'x'.repeat(3_000) })).toThrow(
      /needs a cookie of 4\d\d\d characters, and the limit is 3900/,
    );
    expect(read(open(), cookieOf(open(), { text: 'x'.repeat(2_600) }))).toEqual({ text: 'x'.repeat(2_600) });
  });

  test('does not report a change as saved that came after it was sealed', () => {
    const [engine, request] = [open(), nextRequest()];
    const held = engine.create(engine.mint(null), request);
    engine.commit(held, request, inputOf({ n: 1 }));
    engine.sealer.seal(held, request, true);
    expect(engine.commit(held, request, inputOf({}))).toEqual({ kind: 'safe' });
    expect(engine.commit(held, request, inputOf({ n: 2 }))).toEqual({ kind: 'unknown', why: 'handed-over' });
  });
});

const generateIdBy =
  (key: Uint8Array) =>
  (_: SessionId | null): SessionId =>
    formatSessionId({ versionSlot: 0, placement: randomBytes(5), random: randomBytes(16) }, sipKey(key));
