import type { IncomingMessage } from 'node:http';
import {
  assign,
  attributeBytes,
  type Death,
  dropOldest,
  emptyInput,
  type HeavySession,
  type HeldSession,
  type Rank,
  type SessionId,
  shortHash,
  type WorkingRecord,
} from '@limpet/core';
import type { SessionLocation } from '@limpet/session';
import { type Engine, randomRequestId, toTimeOfDay } from '@limpet/session';
import { eachInSlices, type SessionSource } from '@limpet/session-log';
import { contextOf } from '../admission/worker-request.ts';
import type { ViewFeed } from '../control/control-client.ts';

/** How many attributes are named of each heavy session, and of one that is looked up. */
const [heavyAttributesMax, foundAttributesMax] = [5, 100];

/** Finds this node's largest sessions, largest first, without blocking requests. */
export async function findHeaviest(source: SessionSource, count: number): Promise<readonly HeavySession[]> {
  const found: WorkingRecord[] = [];
  const isWanted = (bytes: number) => found.length < count || bytes > (found.at(-1)?.bytes ?? 0);
  await eachInSlices(source.ids(isWanted), (id) => {
    const record = source.record(id);
    if (record === null || record.deleted || !isWanted(record.bytes)) return;
    const place = found.findIndex(({ bytes }) => bytes < record.bytes);
    found.splice(place === -1 ? found.length : place, 0, record);
    found.length = Math.min(found.length, count);
  });
  return found.map((record) => describeSession(record, heavyAttributesMax)).sort((a, b) => b.bytes - a.bytes);
}

/** Names and sizes, never values. */
export function describeSession(record: WorkingRecord, attributesMax: number): HeavySession {
  const attributes = [...record.attributes].map(([name, value]) => [name, attributeBytes(name, value)] as const);
  attributes.sort(([, a], [, b]) => b - a);
  return {
    id: record.id,
    bytes: record.bytes,
    attributes: attributes.slice(0, attributesMax),
    attributeCount: attributes.length,
  };
}

/** The session of this id or short hash. Null when this node is not its primary. */
export async function findSession(source: SessionSource, engine: Engine, name: string): Promise<HeldSession | null> {
  const id = /^[0-9a-f]{8}$/.test(name) ? await findHash(source, name) : (name as SessionId);
  const record = id === null ? null : source.record(id);
  if (record === null || record.deleted) return null;
  const createdAt = toTimeOfDay(engine, record.createdAt);
  const buddies = source.buddiesOf(record.id);
  return { ...describeSession(record, foundAttributesMax), version: record.mark.version, createdAt, buddies };
}

/** For `limpet session`. Resolves with whether the session is stored. A sealed session exists only in its cookie, so none is created. */
export async function createEmptySession(engine: Engine, text: string): Promise<boolean> {
  const id = engine.sealer === undefined ? engine.parse(text) : null;
  if (id === null) return false;
  const request = randomRequestId();
  try {
    // `open` rejects if this worker is no longer the primary.
    if ((await engine.open(id, request)) !== null) return false;
    return (await engine.commit(engine.create(id, request), request, emptyInput)).kind === 'safe';
  } finally {
    engine.close(id, request);
  }
}

/** Ends the session, if it exists. */
export async function endSession(engine: Engine, id: SessionId): Promise<void> {
  const request = randomRequestId();
  try {
    const handle = await engine.open(id, request);
    if (handle !== null) await engine.commit(handle, request, { ...emptyInput, destroy: true });
  } finally {
    engine.close(id, request);
  }
}

/** Waits for all that a request of this session would wait for. Rejects if this worker is not the session's primary. */
export async function probeSession(engine: Engine, text: string): Promise<boolean> {
  const id = engine.parse(text);
  if (id !== null) await engine.findRequest(id, randomRequestId(), null);
  return id !== null;
}

async function findHash(source: SessionSource, hash: string): Promise<SessionId | null> {
  let found: SessionId | null = null;
  await eachInSlices(
    source.ids(() => found === null),
    (id) => {
      if (shortHash(id) === hash) found = id;
    },
  );
  return found;
}

/** How many deaths an app can still ask about. */
const deathsMax = 64;

/** Tells the app where a session is, for display only. */
export class SessionLocator {
  readonly #views: ViewFeed;
  readonly #rank: Rank;
  readonly #deaths = new Map<string, number>();

  constructor(views: ViewFeed, rank: Rank) {
    this.#views = views;
    this.#rank = rank;
    views.subscribe((_, deaths) => this.#recordDeaths(deaths));
  }

  /** The primary, buddy and size of the request's session, or null if it has none. */
  of(req: IncomingMessage): SessionLocation | null {
    const handle = contextOf(req)?.participant?.held() ?? null;
    const view = this.#views.current;
    if (handle === null || view === null) return null;
    const { primary, buddies } = assign(this.#rank, view, handle.id);
    let bytes = 0;
    for (const value of handle.attributes.values()) bytes += value.byteLength;
    return { node: primary, buddy: buddies[0] ?? null, version: handle.mark.version, bytes };
  }

  /** Milliseconds since the node last died, null when no death of it is known here. */
  diedAgoMs(node: string): number | null {
    const at = this.#deaths.get(node);
    return at === undefined ? null : performance.now() - at;
  }

  #recordDeaths(deaths: readonly Death[]): void {
    for (const { node } of deaths) {
      this.#deaths.delete(node);
      this.#deaths.set(node, performance.now());
    }
    dropOldest(this.#deaths, deathsMax);
  }
}
