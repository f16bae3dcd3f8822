import { type HeavySession, shortHash } from '@limpet/core';
import type { WorkerQuery } from './worker-query.ts';

const countMax = 100;
const countDefault = 10;

/** `limpet sessions --top`. */
export interface HeaviestResult {
  readonly sessions: readonly ShownSession[];
  /** Nodes that have not answered in time. */
  readonly silent: readonly string[];
}

export interface ShownSession extends Omit<HeavySession, 'id'> {
  /** The short hash that logs show instead of the id. */
  readonly hash: string;
  readonly node: string;
  /** Grants access to the session, so it is included only on request. */
  readonly id?: string;
}

/** The heaviest sessions of all workers. `body`: `count`, how many; `ids`, whether whole ids are wanted. */
export async function findHeaviest(workerQuery: WorkerQuery, body: unknown): Promise<HeaviestResult> {
  const { count, ids } = Object(body) as { readonly count?: unknown; readonly ids?: unknown };
  const wanted = Number.isInteger(count) ? Math.min(Math.max(Number(count), 1), countMax) : countDefault;
  const results = await Promise.all(workerQuery.ask((sequence) => ({ kind: 'heaviest', sequence, count: wanted })));
  const sessions = results.flatMap(({ node, answer }) =>
    (answer?.kind === 'heaviest' ? answer.sessions : []).map(
      ({ id, ...session }): ShownSession => ({ hash: shortHash(id), node, ...session, ...(ids === true && { id }) }),
    ),
  );
  sessions.sort((a, b) => b.bytes - a.bytes);
  const silent = results.filter(({ answer }) => answer === null).map(({ node }) => node);
  return { sessions: sessions.slice(0, wanted), silent };
}
