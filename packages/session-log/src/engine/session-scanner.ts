import { assign, type NodeId, type SessionId, type WorkingRecord } from '@limpet/core';
import type { Ownership } from '../rules/ownership.ts';
import type { LogEngineOptions } from './engine-options.ts';
import { placementOfKey } from './housekeeping.ts';
import type { PrimarySessions } from './primary-sessions.ts';

/** The sessions whose primary this node is, for commands that visit through them. */
export interface SessionSource {
  /** Yields null now and then, so that the caller can pause. The source may skip sessions whose size `isWanted` rejects. */
  ids(isWanted?: (bytes: number) => boolean): Iterable<SessionId | null>;
  /** Null when this node has no such session, or is not its primary. */
  record(id: SessionId): WorkingRecord | null;
  /** The nodes that take over the session, in order. */
  buddiesOf(id: SessionId): readonly NodeId[];
}

/** How long a search holds up the event loop at a time, in milliseconds. */
const sliceMs = 2;

/** Calls `visit` for each id, waits for a promise that it returns, and lets requests run in between. */
export async function eachInSlices(ids: Iterable<SessionId | null>, visit: (id: SessionId) => unknown): Promise<void> {
  let sinceMs = performance.now();
  for (const id of ids) {
    const result = id === null ? null : visit(id);
    if (result instanceof Promise) await result;
    if (performance.now() - sinceMs < sliceMs) continue;
    await new Promise((resolve) => setImmediate(resolve));
    sinceMs = performance.now();
  }
}

/** Reads the sessions whose primary this worker is, without resetting their idle timeouts. */
export function scanSessions(
  options: LogEngineOptions,
  ownership: Ownership,
  sessions: PrimarySessions,
): SessionSource {
  const { log, rank } = options;
  return {
    *ids(isWanted = () => true) {
      let table = 0;
      do {
        const keys: Uint8Array[] = [];
        table = log.visit(table, (key, { isDeleted, bytes }) => {
          if (!isDeleted && isWanted(bytes) && ownership.may(placementOfKey(key)) !== 'no') keys.push(key);
        });
        for (const key of keys) yield log.idOf(key);
        yield null;
      } while (table !== 0);
    },
    record: (id) => (ownership.may(id) === 'no' ? null : (sessions.cached(id) ?? log.load(id))),
    buddiesOf: (id) => (ownership.view === null ? [] : assign(rank, ownership.view, id).buddies),
  };
}
