import type { SessionId } from '../base/ids.ts';

/** How long a crash is remembered, and how long a refusal lasts. */
export const suspicionMs = 60_000;
/** The size of each table (by route, and by session and route). The oldest entry is evicted first. */
export const suspectsMax = 1_000;
/** After this many crashes within `suspicionMs` by one session on one route, the session is refused on that route. */
export const sessionDeathsMax = 2;
/** A session that crashes workers on this many routes within `suspicionMs` is refused on all routes without a recent response. */
export const sessionRoutesMax = 3;
/**
 * After this many crashes within `suspicionMs`, a route is refused for all clients. Otherwise clients that repeat a crashing request would
 * use up the restarts (5 in 30 s) of one node after another.
 */
export const routeDeathsMax = 3;
/**
 * A route is cleared after this many responses since its last crash. A request that happened to run alone when a timer threw gets the
 * blame, and its route may be one that all users need.
 */
export const servedMin = 10;
/** The routes of this many recent responses are remembered. A route that keeps responding does not crash workers by itself. */
const answersKept = 512;
/** The weight of a crash for one of several running requests, if its route has responded recently. */
const doubtfulWeight = 0.5;
/** Crashes whose likeliest cause is remembered. All requests that a crash has ended report it within a second. */
const crashesKept = 64;

const space = 0x20;
const questionMark = 0x3f;

/** One step of FNV-1a. */
const mix = (hash: number, code: number): number => Math.imul(hash ^ code, 0x01000193);

function hashText(text: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < text.length; at++) hash = mix(hash, text.charCodeAt(at));
  return hash;
}

/**
 * Checked before a request is sent. `watched`: send such requests one at a time, and only while the cluster is settled and whole.
 * Unless the evidence is certain, the request may be innocent, and is sent after a short wait in any case.
 */
export type SuspectStatus =
  | { readonly kind: 'free' }
  | { readonly kind: 'watched'; readonly isCertain?: true }
  | { readonly kind: 'refused'; readonly why: 'route' | 'session'; readonly forMs: number };

/** A worker that crashed while running a request. */
export interface CrashEvidence {
  /** Address of the worker. One death counts once, however many requests it ended. */
  readonly ended: string;
  /** No other request ran there, or no other suspect. */
  readonly isCertain: boolean;
}

/** How likely a request is the cause, lowest first: its route has responded lately, a route of its family has, or none has. */
type Likelihood = 0 | 1 | 2;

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
 * Remembers requests that may have crashed a worker (query of death; see docs/design.md). Of the requests that ran in a crash, the
 * likeliest are suspects. The next response to such a request clears it, because a request that crashes workers never gets one. Balancers do not share
 * this state, so each of them may let a crashing route through again.
 */
export class CrashSuspects {
  readonly #routes = new Map<string, CrashHistory>();
  /** By session and route. */
  readonly #sessionRoutes = new Map<string, CrashHistory>();
  /** By `familyOf` the route, for clients without a session, whom nothing else connects from one path to the next. */
  readonly #families = new Map<string, CrashHistory>();
  /** The highest likelihood in each recent crash, by the address of the worker. */
  readonly #likeliest = new Map<string, Likelihood>();
  /** Hashes of routes, and of their families while there are suspects. A collision makes a route seem answered, as a harmless request to it would. */
  readonly #answered = new Int32Array(answersKept);
  #answers = 0;

  /** The route of a request: its method and path, without the query, which a client can vary at will. */
  static route(method: string, target: string): string {
    const query = target.indexOf('?');
    return `${method} ${query < 0 ? target : target.slice(0, query)}`;
  }

  /** Never 0, which marks an unused place among the answered routes. */
  static hash(route: string): number {
    return hashText(route) || 1;
  }

  /** The `hash` of the `route` of a target that is between `from` and `to`. */
  static hashBytes(method: string, bytes: Uint8Array, from: number, to: number): number {
    let hash = mix(hashText(method), space);
    for (let at = from; at < to && bytes[at] !== questionMark; at++) hash = mix(hash, bytes[at] ?? 0);
    return hash || 1;
  }

  /** No request is suspected, so every status is `free`. */
  get isEmpty(): boolean {
    return this.#routes.size === 0 && this.#sessionRoutes.size === 0 && this.#families.size === 0;
  }

  /** Whether requests with this route were answered lately. */
  isAnswered(route: string): boolean {
    return this.#answered.includes(CrashSuspects.hash(route));
  }

  /** Records a crash during this request. A likelier request of the same crash can still clear it. */
  recordCrash(route: string, session: SessionId | null, { ended, isCertain }: CrashEvidence, nowMs: number): void {
    const family = familyOf(route);
    const likelihood = this.isAnswered(route) ? 0 : family !== null && this.isAnswered(family) ? 1 : 2;
    if (!this.#isLikeliest(ended, likelihood)) return;
    const isDoubtful = !isCertain && likelihood === 0;
    const death: CrashRecord = { atMs: nowMs, isCertain, weight: isDoubtful ? doubtfulWeight : 1 };
    // Each path counts once, so that one broken page does not close its siblings.
    const isOfFamily = session === null && family !== null && likelihood > 0 && !this.#routes.has(route);
    if (isOfFamily) count(this.#families, family, ended, death, routeDeathsMax);
    // If the route works for other clients, the crash counts only against this session.
    if (!isDoubtful) count(this.#routes, route, ended, death, routeDeathsMax);
    if (session !== null) count(this.#sessionRoutes, sessionRouteKey(session, route), ended, death, sessionDeathsMax);
  }

  /** False if a likelier request explains the crash. Otherwise this one does, and clears the less likely ones that were recorded before it. */
  #isLikeliest(ended: string, likelihood: Likelihood): boolean {
    const highest = this.#likeliest.get(ended) ?? likelihood;
    if (likelihood < highest) return false;
    if (likelihood > highest) {
      withdraw(this.#routes, ended, routeDeathsMax);
      withdraw(this.#families, ended, routeDeathsMax);
      withdraw(this.#sessionRoutes, ended, sessionDeathsMax);
    }
    this.#likeliest.set(ended, likelihood);
    trim(this.#likeliest, crashesKept);
    return true;
  }

  /** Does what `served` does while no request is suspected. `hash`: that of the route. */
  recordAnswered(hash: number): void {
    this.#answered[this.#answers] = hash;
    this.#answers = (this.#answers + 1) % answersKept;
  }

  /** Records a response, which may clear the route and the session. */
  served(route: string, session: SessionId | null): void {
    this.recordAnswered(CrashSuspects.hash(route));
    const family = familyOf(route);
    if (family !== null) {
      this.recordAnswered(CrashSuspects.hash(family));
      acquit(this.#families, family);
    }
    if (this.#routes.size > 0) acquit(this.#routes, route);
    if (this.#sessionRoutes.size > 0 && session !== null) acquit(this.#sessionRoutes, sessionRouteKey(session, route));
  }

  standing(route: string, session: SessionId | null, nowMs: number): SuspectStatus {
    if (this.isEmpty) return { kind: 'free' };
    const own = session === null ? null : read(this.#sessionRoutes, sessionRouteKey(session, route), nowMs);
    const ofAll = read(this.#routes, route, nowMs);
    if (own !== null && own.refusedUntil > nowMs)
      return { kind: 'refused', why: 'session', forMs: own.refusedUntil - nowMs };
    if (ofAll !== null && ofAll.refusedUntil > nowMs)
      return { kind: 'refused', why: 'route', forMs: ofAll.refusedUntil - nowMs };
    if (hasCertain(own) || hasCertain(ofAll)) return this.#standingElsewhere(route, session, nowMs, certain);
    return this.#standingElsewhere(route, session, nowMs, weigh(own) >= 1 || weigh(ofAll) >= 1 ? watched : free);
  }

  /** Adds to the route's `status` what crashes on other routes mean for it: nothing, if it has responded lately. */
  #standingElsewhere(route: string, session: SessionId | null, nowMs: number, status: SuspectStatus): SuspectStatus {
    if (this.isAnswered(route)) return status;
    const suspected = status === free ? watched : status;
    if (session === null) {
      const family = read(this.#families, familyOf(route) ?? '', nowMs);
      if (family === null) return status;
      return family.refusedUntil > nowMs
        ? { kind: 'refused', why: 'route', forMs: family.refusedUntil - nowMs }
        : suspected;
    }
    const lastMs = this.#lastCrashes(session, nowMs);
    if (lastMs.length < sessionRoutesMax) return lastMs.length > 1 ? suspected : status;
    return { kind: 'refused', why: 'session', forMs: Math.max(...lastMs) + suspicionMs - nowMs };
  }

  /** For each route on which the session has crashed a worker, the time of the last crash. */
  #lastCrashes(session: SessionId, nowMs: number): readonly number[] {
    const lastMs: number[] = [];
    for (const [key, record] of this.#sessionRoutes) {
      if (!key.startsWith(sessionRouteKey(session, ''))) continue;
      forget(record, nowMs);
      const own = [...record.deaths.values()].filter(({ weight }) => weight === 1);
      if (own.length > 0) lastMs.push(Math.max(...own.map(({ atMs }) => atMs)));
    }
    return lastMs;
  }
}

const free: SuspectStatus = { kind: 'free' };
const watched: SuspectStatus = { kind: 'watched' };
const certain: SuspectStatus = { kind: 'watched', isCertain: true };

/** The route without what may be an id: `GET /report/*` for `GET /report/7`. Null for a path of one segment. */
function familyOf(route: string): string | null {
  const [method, first, ...rest] = route.split('/');
  if (rest.length === 0) return null;
  return [method, first, ...rest.map((part, at) => (at === rest.length - 1 || /[0-9]/.test(part) ? '*' : part))].join(
    '/',
  );
}

const hasCertain = (record: CrashHistory | null): boolean =>
  record !== null && [...record.deaths.values()].some(({ isCertain }) => isCertain);

const sessionRouteKey = (session: SessionId, route: string): string => `${session} ${route}`;

const weigh = (record: CrashHistory | null): number => {
  let sum = 0;
  for (const { weight } of record?.deaths.values() ?? []) sum += weight;
  return sum;
};

/** Adds a crash to a history, and begins a refusal at `deathsMax`. */
function count(
  table: Map<string, CrashHistory>,
  key: string,
  ended: string,
  death: CrashRecord,
  deathsMax: number,
): void {
  const record = table.get(key) ?? { deaths: new Map<string, CrashRecord>(), refusedUntil: 0, served: 0 };
  forget(record, death.atMs);
  record.served = 0;
  record.deaths.set(ended, death);
  // Moved to the end, so that the first key is the one least recently noted.
  table.delete(key);
  table.set(key, record);
  trim(table, suspectsMax);
  if (record.refusedUntil <= death.atMs && weigh(record) >= deathsMax) record.refusedUntil = death.atMs + suspicionMs;
}

function trim(table: Map<string, unknown>, sizeMax: number): void {
  for (const oldest of table.keys()) {
    if (table.size <= sizeMax) break;
    table.delete(oldest);
  }
}

/** Removes a crash from all histories, and lifts the refusals that rested on it. */
function withdraw(table: Map<string, CrashHistory>, ended: string, deathsMax: number): void {
  for (const [key, record] of table) {
    if (!record.deaths.delete(ended)) continue;
    if (weigh(record) < deathsMax) record.refusedUntil = 0;
    if (record.deaths.size === 0) table.delete(key);
  }
}

/** One response clears the uncertain crashes, and `servedMin` responses clear the certain ones too. */
function acquit(table: Map<string, CrashHistory>, key: string): void {
  const record = table.get(key);
  if (record === undefined) return;
  record.served += 1;
  for (const [address, { isCertain }] of record.deaths)
    if (!isCertain || record.served >= servedMin) record.deaths.delete(address);
  if (record.deaths.size === 0) table.delete(key);
}

/** The history without expired crashes; null if nothing is left. */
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
