import type { SessionId } from '../base/ids.ts';

/** How long a death is remembered, and what is refused for it. */
export const suspicionMs = 60_000;
/** Routes, and routes of one session, that are remembered; the oldest gives way. */
export const suspectsMax = 1_000;
/** Worker deaths within `suspicionMs` by one route of one session after which the session is refused there. */
export const sessionDeathsMax = 2;
/** When so many routes of one session have ended workers within `suspicionMs`, it is refused on all routes without a recent answer. */
export const sessionRoutesMax = 3;
/**
 * Worker deaths by one route within `suspicionMs` after which it is refused to everybody: clients that repeat a
 * crashing request must not use up the starts a node has (5 in 30 s) on every node in turn.
 */
export const routeDeathsMax = 3;
/**
 * A route that has been answered so often since its last death is free again: the death was not its own. A request
 * that happened to run alone where a timer threw is taken for the culprit, and its route may be everybody's.
 */
export const servedMin = 10;
/** Answers whose routes are remembered: what is answered all the time does not end workers by itself. */
const answersKept = 512;
/** What a death counts for one of several requests there, if others are answered on its route. */
const doubtfulWeight = 0.5;

/** What is known of a request before it is sent. `watched`: one at a time, only while the cluster is settled and whole. */
export type SuspectStatus =
  | { readonly kind: 'free' }
  | { readonly kind: 'watched' }
  | { readonly kind: 'refused'; readonly why: 'route' | 'session'; readonly forMs: number };

/** A worker that died of its own under a request. */
export interface CrashEvidence {
  /** Address of the worker. One death counts once, however many requests it ended. */
  readonly ended: string;
  /** No other request ran there, or no other suspect. */
  readonly isCertain: boolean;
}

interface CrashRecord {
  readonly atMs: number;
  readonly isCertain: boolean;
  readonly weight: number;
}

interface CrashHistory {
  /** By the address of the worker, oldest first. */
  readonly deaths: Map<string, CrashRecord>;
  refusedUntil: number;
  /** Requests that a worker has answered since the last death. */
  served: number;
}

/**
 * The memory of requests that ended a worker, or may have (P21). A death under several requests accuses each of them, and the next
 * answer to such a request acquits it: only what ends workers is never answered. Bounded; the time is passed in. Each balancer has its
 * own: a request comes back to any of them, so a route may be tried once more by each.
 */
export class CrashSuspects {
  readonly #routes = new Map<string, CrashHistory>();
  /** By session and route. */
  readonly #visits = new Map<string, CrashHistory>();
  readonly #answered: string[] = [];
  #answers = 0;

  /** The route of a request: its method and path, without the query, which a client can vary at will. */
  static route(method: string, target: string): string {
    const query = target.indexOf('?');
    return `${method} ${query < 0 ? target : target.slice(0, query)}`;
  }

  /** No request is suspected: the standing of each is `free`. */
  get isEmpty(): boolean {
    return this.#routes.size === 0 && this.#visits.size === 0;
  }

  /** Whether requests with this route were answered lately. */
  isAnswered(route: string): boolean {
    return this.#answered.includes(route);
  }

  /** Notes that a worker died under this request. Says to whom such requests are refused from now on, if that is new. */
  note(
    route: string,
    session: SessionId | null,
    { ended, isCertain }: CrashEvidence,
    nowMs: number,
  ): 'session' | 'route' | null {
    const isDoubtful = !isCertain && this.isAnswered(route);
    const death: CrashRecord = { atMs: nowMs, isCertain, weight: isDoubtful ? doubtfulWeight : 1 };
    // Others are answered there: it is this session's affair, if anybody's.
    const isRouteRefused = !isDoubtful && count(this.#routes, route, ended, death, routeDeathsMax);
    const isRefused = session !== null && count(this.#visits, visit(session, route), ended, death, sessionDeathsMax);
    return isRouteRefused ? 'route' : isRefused ? 'session' : null;
  }

  /** A worker has answered such a request. */
  served(route: string, session: SessionId | null): void {
    this.#answered[this.#answers % answersKept] = route;
    this.#answers += 1;
    if (this.#routes.size > 0) acquit(this.#routes, route);
    if (this.#visits.size > 0 && session !== null) acquit(this.#visits, visit(session, route));
  }

  /** What is known of a request with this route and session. */
  standing(route: string, session: SessionId | null, nowMs: number): SuspectStatus {
    if (this.isEmpty) return { kind: 'free' };
    const own = session === null ? null : read(this.#visits, visit(session, route), nowMs);
    const ofAll = read(this.#routes, route, nowMs);
    if (own !== null && own.refusedUntil > nowMs)
      return { kind: 'refused', why: 'session', forMs: own.refusedUntil - nowMs };
    if (ofAll !== null && ofAll.refusedUntil > nowMs)
      return { kind: 'refused', why: 'route', forMs: ofAll.refusedUntil - nowMs };
    if (session !== null && !this.isAnswered(route)) {
      const forMs = this.#refusedForMs(session, nowMs);
      if (forMs > 0) return { kind: 'refused', why: 'session', forMs };
    }
    return weigh(own) >= 1 || weigh(ofAll) >= 1 ? { kind: 'watched' } : { kind: 'free' };
  }

  /** How long a session is refused that ends workers by one route after the other; 0: it does not. */
  #refusedForMs(session: SessionId, nowMs: number): number {
    /** The last death by each of its routes. */
    const lastMs: number[] = [];
    for (const [key, record] of this.#visits) {
      if (!key.startsWith(visit(session, ''))) continue;
      forget(record, nowMs);
      const own = [...record.deaths.values()].filter(({ weight }) => weight === 1);
      if (own.length > 0) lastMs.push(Math.max(...own.map(({ atMs }) => atMs)));
    }
    return lastMs.length < sessionRoutesMax ? 0 : Math.max(...lastMs) + suspicionMs - nowMs;
  }
}

const visit = (session: SessionId, route: string): string => `${session} ${route}`;

const weigh = (record: CrashHistory | null): number => {
  let sum = 0;
  for (const { weight } of record?.deaths.values() ?? []) sum += weight;
  return sum;
};

/** True when it is refused from now on. */
function count(
  table: Map<string, CrashHistory>,
  key: string,
  ended: string,
  death: CrashRecord,
  deathsMax: number,
): boolean {
  const record = table.get(key) ?? { deaths: new Map<string, CrashRecord>(), refusedUntil: 0, served: 0 };
  forget(record, death.atMs);
  record.served = 0;
  record.deaths.set(ended, death);
  // Moved to the end, so that the first key is the one least recently noted.
  table.delete(key);
  table.set(key, record);
  for (const oldest of table.keys()) {
    if (table.size <= suspectsMax) break;
    table.delete(oldest);
  }
  const isNew = record.refusedUntil <= death.atMs && weigh(record) >= deathsMax;
  if (isNew) record.refusedUntil = death.atMs + suspicionMs;
  return isNew;
}

/** An answer speaks against all that was only suspected, and many against the rest. */
function acquit(table: Map<string, CrashHistory>, key: string): void {
  const record = table.get(key);
  if (record === undefined) return;
  record.served += 1;
  for (const [address, { isCertain }] of record.deaths)
    if (!isCertain || record.served >= servedMin) record.deaths.delete(address);
  if (record.deaths.size === 0) table.delete(key);
}

/** What counts still; null: nothing. */
function read(table: Map<string, CrashHistory>, key: string, nowMs: number): CrashHistory | null {
  const record = table.get(key);
  if (record === undefined) return null;
  forget(record, nowMs);
  if (record.deaths.size > 0 || record.refusedUntil > nowMs) return record;
  table.delete(key);
  return null;
}

function forget(record: CrashHistory, nowMs: number): void {
  for (const [address, { atMs }] of record.deaths) {
    if (nowMs - atMs >= suspicionMs) record.deaths.delete(address);
  }
}
