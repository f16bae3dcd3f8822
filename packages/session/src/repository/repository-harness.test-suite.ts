import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type CommitInput,
  type Encoded,
  formatSessionId,
  parseSessionId,
  placementOf,
  Repository,
  type SessionId,
  sipKey,
} from '@limpet/core';
import { decode, encode } from '../codec/codec.ts';
import type { SessionHandle, Verdict } from '../engine/engine.ts';
import { nextRequest } from '../engine/engine-compliance.test-suite.ts';
import { openRepository, type RepositoryEngine, type RepositoryEngineOptions } from '../stores.ts';

export const secret = randomBytes(16);
const key = sipKey(secret);
export const lifetimes = { idleMs: 60_000, absoluteMs: 300_000, keyLifeMs: 40_000, deadlineMs: 2_000 };

const mint = (sibling: SessionId | null): SessionId =>
  formatSessionId(
    { versionSlot: 0, placement: sibling === null ? randomBytes(5) : placementOf(sibling), random: randomBytes(16) },
    key,
  );

let nodes = 0;

/** Opens the engine of another node. All nodes accept each other's ids. */
export async function openNode(url: string, options: Partial<RepositoryEngineOptions> = {}): Promise<RepositoryEngine> {
  const repository = Repository.parse(url);
  if (typeof repository === 'string') throw new Error(repository);
  nodes += 1;
  return openRepository(repository.place, {
    ...{
      writer: `n${nodes}.test`,
      keys: [secret],
      generateId: mint,
      parse: (text) => parseSessionId(text, [key]),
      failureMode: 'fail',
      report: () => {},
    },
    // Long enough for a busy machine. Tests of the timeout set their own.
    timeoutMs: 10_000,
    ...{ cache: { sessions: 1_000, bytes: 10_000_000 }, ...lifetimes },
    ...options,
  });
}

type Values = Readonly<Record<string, unknown>>;

export const inputOf = (values: Values, more: Partial<CommitInput> = {}): CommitInput => ({
  change: {
    set: new Map<string, Encoded>(Object.entries(values).map(([name, v]) => [name, encode(name, v)])),
    remove: [],
  },
  ...{ destroy: false, carries: [], answer: null, keyed: null, bury: null },
  ...more,
});

export const valuesOf = (held: SessionHandle | null): unknown =>
  held === null ? null : Object.fromEntries([...held.attributes].map(([name, bytes]) => [name, decode(bytes)]));

/** A new session with these values. */
export async function begin(engine: RepositoryEngine, values: Values): Promise<SessionId> {
  const request = nextRequest();
  const held = engine.create(engine.mint(null), request);
  const verdict = await engine.commit(held, request, inputOf(values));
  engine.close(held.id, request);
  if (verdict.kind !== 'safe') throw new Error(`not begun: ${verdict.kind}`);
  return held.id;
}

/** What one request at this node sees of the session; null: there is none. */
export async function read(engine: RepositoryEngine, id: SessionId): Promise<unknown> {
  const request = nextRequest();
  try {
    return valuesOf(await engine.open(id, request));
  } finally {
    engine.close(id, request);
  }
}

/** One request that sets these values, or does what `more` says. */
export async function write(
  engine: RepositoryEngine,
  id: SessionId,
  values: Values,
  more: Partial<CommitInput> = {},
): Promise<Verdict['kind']> {
  const request = nextRequest();
  try {
    const held = await engine.open(id, request);
    if (held === null) return 'gone';
    return (await engine.commit(held, request, inputOf(values, more))).kind;
  } finally {
    engine.close(id, request);
  }
}

/** Polls until the condition holds. */
export async function until(isSo: () => boolean | Promise<boolean>, what: string): Promise<void> {
  const endsAt = performance.now() + 60_000;
  while (!(await isSo())) {
    if (performance.now() > endsAt) throw new Error(`waited in vain for ${what}`);
    await sleep(10);
  }
}
