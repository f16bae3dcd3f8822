import { emptyInput, LimpetError, type SessionId } from '@limpet/core';
import {
  type AllSessions,
  isStandInId,
  type PickSession,
  randomRequestId,
  rejectUnsafe,
  type SessionHandle,
} from '@limpet/session';
import type { WorkerStore } from '../store/store.ts';
import { ClusterEngine } from './cluster-engine.ts';
import type { PrimaryCalls } from './primary-calls.ts';
import { hasName } from './store-identity.ts';

/** Each end waits for a repository's other clients to hear of it, or for a sync, which all ends of that time share. */
const endsAtOnce = { repository: 100, log: 1_000 };

/** What `pick` makes of the sessions of all nodes: those of the memory store with these names, or every one if `names` is null. */
export async function listSessions<Item>(
  { repository }: WorkerStore,
  calls: PrimaryCalls,
  names: readonly string[] | null,
  pick: PickSession<Item>,
): Promise<Item[]> {
  if (repository === undefined) return await calls.list(names, pick);
  const found = await repository.list((session) => (hasName(session.attributes, names) ? pick(session) : null));
  if (found !== null) return found;
  throw new LimpetError('LIMPET_STORE_CANNOT', {
    what: 'memcached cannot be searched, so store.all, store.length and store.clear need another store',
  });
}

/** Ends listed sessions with `end`, unless the repository knows only a stand-in for their id. */
export async function endSessions(
  { repository }: WorkerStore,
  sessions: readonly Pick<SessionHandle, 'id'>[],
  end: (id: SessionId) => Promise<void>,
): Promise<void> {
  const endOne = ({ id }: Pick<SessionHandle, 'id'>): unknown =>
    isStandInId(id) ? repository?.endByStandIn(id) : end(id);
  const count = endsAtOnce[repository === undefined ? 'log' : 'repository'];
  for (let at = 0; at < sessions.length; at += count) await Promise.all(sessions.slice(at, at + count).map(endOne));
}

/** For the store of `limpet()`. */
export function reachAllSessions(store: WorkerStore, calls: PrimaryCalls, absoluteMs: number): AllSessions {
  const engine = new ClusterEngine({ engine: store.engine, calls, absoluteMs });
  async function end(id: SessionId): Promise<void> {
    const request = randomRequestId();
    try {
      const handle = await engine.open(id, request);
      const verdict = handle && (await engine.commit(handle, request, { ...emptyInput, destroy: true }));
      if (verdict !== null && verdict.kind !== 'gone') await rejectUnsafe(verdict);
    } finally {
      engine.close(id, request);
    }
  }
  return {
    list: <Item>(pick: PickSession<Item> = (session) => session as Item) => listSessions(store, calls, null, pick),
    end: (sessions) => endSessions(store, sessions, end),
  };
}
