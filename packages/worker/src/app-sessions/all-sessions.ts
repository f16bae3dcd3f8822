import { emptyInput, LimpetError, type SessionId } from '@limpet/core';
import { type AllSessions, isStandInId, randomRequestId, rejectUnsafe, type SessionHandle } from '@limpet/session';
import type { WorkerStore } from '../store/store.ts';
import { ClusterEngine } from './cluster-engine.ts';
import type { PrimaryCalls } from './primary-calls.ts';
import { hasName } from './store-identity.ts';

/** Each end waits for a repository's other clients to hear of it, or for the disk. */
const endsAtOnce = 100;

/** The sessions of all nodes: those of the memory store with these names, or every one if `names` is null. */
export async function listSessions(
  { repository }: WorkerStore,
  calls: PrimaryCalls,
  names: readonly string[] | null,
): Promise<SessionHandle[]> {
  if (repository === undefined) return await calls.list(names);
  const found = await repository.list((attributes) => hasName(attributes, names));
  if (found !== null) return found;
  throw new LimpetError('LIMPET_STORE_CANNOT', {
    what: 'memcached cannot be searched, so store.all, store.length and store.clear need another store',
  });
}

/** Ends listed sessions with `end`, unless the repository knows only a stand-in for their id. */
export async function endSessions(
  { repository }: WorkerStore,
  sessions: readonly SessionHandle[],
  end: (id: SessionId) => Promise<void>,
): Promise<void> {
  const endOne = ({ id }: SessionHandle): unknown => (isStandInId(id) ? repository?.endByStandIn(id) : end(id));
  for (let at = 0; at < sessions.length; at += endsAtOnce)
    await Promise.all(sessions.slice(at, at + endsAtOnce).map(endOne));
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
  return { list: () => listSessions(store, calls, null), end: (sessions) => endSessions(store, sessions, end) };
}
