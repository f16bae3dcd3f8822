import type { RequestId } from '../base/ids.ts';
import { unreachable } from '../base/unreachable.ts';
import type { Outcome } from '../protocol/headers.ts';
import type { Death, RequestLogEntry, StoredResponse } from '../protocol/messages.ts';

/**
 * Retry rules for requests to nodes; see docs/guarantees.md. The balancer calls `decideRetry` after a failed attempt, and the worker
 * calls `decideRetried` when it receives a retry.
 */

/** Methods without effect on the server (RFC 9110 §9.2.1 and the method registry). */
const safeMethods = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'QUERY', 'PROPFIND', 'REPORT', 'SEARCH']);
/** Methods whose repetition has the effect of one (RFC 9110 §9.2.2), beyond the safe ones. */
const repeatableMethods = new Set(['PUT', 'DELETE']);

export const isSafe = (method: string): boolean => safeMethods.has(method);

export const isIdempotent = (method: string): boolean => safeMethods.has(method) || repeatableMethods.has(method);

/** How much of a response an earlier attempt received. A head proves that the handler ran. */
export type PriorResponse = 'nothing' | 'head';

/** Retries after a 421, each with a refreshed view. */
export const reroutesMax = 3;
/** Connections that may fail in one view. After that only a newer one is worth another try. */
export const unsentMax = 3;
/**
 * The limit of worker deaths during one request, counted separately for crashes and for kills from outside. A request that brings workers
 * down does so in one way, so it did not cause both kinds.
 */
export const deathsMax = 2;
/** The limit of attempts that may have run at a worker. */
export const attemptsMax = 3;
/** Concurrent retries that are always allowed. */
const retriesMin = 10;
/** The retry budget, as a share of the requests in flight. More retries would amplify an overload. */
const retryShare = 0.2;
const backoffMinMs = 5;
const backoffMaxMs = 80;

/** How the last attempt ended. */
export type AttemptEnd =
  /** No byte has reached the worker: the connection has failed, or has closed with the request unread. */
  | { readonly kind: 'unsent' }
  /** 421: the worker said that nothing ran. */
  | { readonly kind: 'refused' }
  /** The connection broke and a view has removed the worker since. */
  | { readonly kind: 'died'; readonly back: 'nothing' | 'head' | 'part'; readonly suspicion: Suspicion }
  /** The connection broke, the worker is still a member. */
  | { readonly kind: 'reset'; readonly back: 'nothing' | 'head' | 'part' }
  /** No first byte within the response timeout. */
  | { readonly kind: 'late' }
  /** The response belongs to another request, or is invalid HTTP. */
  | { readonly kind: 'malformed' };

/** The state of a request after a failed attempt, of whose response the client has nothing. */
export interface RetryInput {
  readonly method: string;
  /** The operator has said, with `--replayable`, that it may run again after a death. */
  readonly declared: boolean;
  /** With a session id the new primary's log is asked before anything runs, so every method may be sent there. */
  readonly hasSession: boolean;
  /** The whole body is buffered, so it can be sent again. */
  readonly hasWholeBody: boolean;
  readonly end: AttemptEnd;
  /** Attempts so far that a worker may have run, this one included when something was sent. */
  readonly attempts: number;
  /** 421s so far, this one included. */
  readonly reroutes: number;
  /** Connections that could not be made in the present view, this one included. */
  readonly unsent: number;
  /** Workers that died under this request so far, this one included. */
  readonly deaths: number;
  /** The deaths that this request may have caused. */
  readonly suspected: number;
  /** The deaths that it certainly did not cause. Those with an unknown cause are in neither count. */
  readonly cleared: number;
  /** How much of a response earlier attempts received; null if none of them can have run. */
  readonly prior: PriorResponse | null;
  /** An earlier attempt may still run: its connection broke and its worker lives. */
  readonly mayRun: boolean;
}

/**
 * What the next attempt waits for.
 * - `none`: the death is already known, or only the connection broke.
 * - `refresh`: the view that a 421 named.
 * - `moment`: briefly, for a view without the member.
 * - `view`: any newer view.
 */
export type RetryWait = 'none' | 'refresh' | 'moment' | 'view';

export type RetryDecision =
  | {
      readonly kind: 'again';
      readonly prior: PriorResponse | null;
      readonly wait: RetryWait;
      /** Quarantine: such requests run one at a time, and only while all nodes serve. */
      readonly serial: boolean;
    }
  | {
      readonly kind: 'respond';
      readonly outcome: Outcome;
      readonly status: 502 | 503 | 504;
      /** The request crashed a worker. Its route is watched, and this response is delayed until the cluster is whole. */
      readonly culprit: boolean;
    };

export function decideRetry(attempted: RetryInput): RetryDecision {
  const { end, prior } = attempted;
  switch (end.kind) {
    case 'unsent':
      if (!attempted.hasWholeBody) return respond(prior, { isHarmless: isHarmless(attempted) });
      return again(prior, attempted.unsent < unsentMax ? 'moment' : 'view');
    case 'refused':
      return attempted.hasWholeBody && attempted.reroutes <= reroutesMax
        ? again(prior, 'refresh')
        : respond(prior, { isHarmless: isHarmless(attempted) });
    case 'died':
      return decideAfterDeath(attempted, end);
    case 'reset': {
      // The worker is alive and may still be running the request, so the request log cannot tell yet. Only idempotent requests are retried,
      // once. A `declared` request may run again after a death, but never concurrently with itself.
      const seen = stronger(prior, end.back === 'nothing' ? 'nothing' : 'head');
      const mayRun = attempted.hasWholeBody && isIdempotent(attempted.method) && prior === null;
      return mayRun ? again(seen, 'none') : respond(seen);
    }
    case 'late':
      return { kind: 'respond', outcome: 'unknown', status: 504, culprit: false };
    case 'malformed':
      return respond(stronger(prior, 'nothing'));
    default:
      return unreachable(end);
  }
}

function decideAfterDeath(attempted: RetryInput, end: AttemptEnd & { readonly kind: 'died' }): RetryDecision {
  const seen = stronger(attempted.prior, end.back === 'nothing' ? 'nothing' : 'head');
  const isSuspect = implicatesRequest(end.suspicion);
  if (isSuspect && (end.suspicion === 'alone' || attempted.suspected >= deathsMax)) {
    return respond(seen, { isCulprit: true });
  }
  if (!mayRepeat(attempted)) return respond(seen);
  if (mostOfAKind(attempted) < deathsMax) return again(seen, 'none', attempted.suspected > 0);
  // Several workers may be killed at once, so the last attempt waits until all are back. There has to be a last one: the kernel
  // sends SIGKILL, too, when a request uses up the memory.
  return attempted.cleared === attempted.deaths ? again(seen, 'none', true) : respond(seen);
}

/** A death of which nothing is known counts as both kinds. */
const mostOfAKind = ({ deaths, suspected, cleared }: RetryInput): number =>
  Math.max(deaths - cleared, deaths - suspected);

const mayRepeat = (attempted: RetryInput): boolean =>
  attempted.hasWholeBody && attempted.attempts < attemptsMax && (attempted.hasSession || mayRunAgain(attempted));

const mayRunAgain = ({ method, declared }: Pick<RetryInput, 'method' | 'declared'>): boolean =>
  declared || isIdempotent(method);

const again = (prior: PriorResponse | null, wait: RetryWait, serial = false): RetryDecision => ({
  kind: 'again',
  prior,
  wait,
  serial,
});

const respond = (prior: PriorResponse | null, { isCulprit = false, isHarmless = false } = {}): RetryDecision => ({
  kind: 'respond',
  ...decideOutcome(prior, isHarmless),
  culprit: isCulprit,
});

const stronger = (a: PriorResponse | null, b: PriorResponse): PriorResponse => (a === 'head' ? 'head' : b);

/** Whether the client can safely repeat the request: it changes nothing, and no attempt is still running. */
export const isHarmless = ({ method, mayRun }: Pick<RetryInput, 'method' | 'mayRun'>): boolean =>
  isSafe(method) && !mayRun;

/** The response when no further attempt is made. 503 invites the client to retry, because nothing ran or a repeat is harmless. */
export function decideOutcome(
  prior: PriorResponse | null,
  harmless: boolean,
): { readonly outcome: Outcome; readonly status: 502 | 503 } {
  if (prior === null) return { outcome: 'not-executed', status: 503 };
  return { outcome: prior === 'head' ? 'executed' : 'unknown', status: harmless ? 503 : 502 };
}

/** How many retries a balancer may have in flight. Further retries wait. */
export const planRetries = (underWay: number): number => Math.max(retriesMin, Math.floor(retryShare * underWay));

/**
 * Milliseconds to wait after a stale view or a failed connect. The delay is random because the same event wakes many requests. `failures`:
 * the count of both kinds, from 1. `draw`: uniform from 0 to 1.
 */
export const planBackoff = (failures: number, draw: number): number =>
  draw * Math.min(backoffMaxMs, backoffMinMs * 2 ** (failures - 1));

/**
 * How strongly a request is suspected of causing its worker's death.
 * - `alone`: it was the only running request.
 * - `among`: it was one of several.
 * - `none`: the worker was killed from outside, or its crash report does not list the request.
 * - `unsure`: the cause is unknown. The request is not blamed, because a wrong guess would lock its user out.
 */
export type Suspicion = 'none' | 'unsure' | 'among' | 'alone';

/** Whether a death of this kind counts against the request. */
export const implicatesRequest = (suspicion: Suspicion): boolean => suspicion === 'among' || suspicion === 'alone';

/** The worker has hung, or has crashed without saying which requests it was running. */
export const isUnreportedCrash = (death: Death | null): boolean => death?.cause === 'self' && death.running === null;

/** For a request that a worker had read when it died. `read`: how many such there are, which counts only for an unreported crash. */
export function decideSuspicion(death: Death | null, request: RequestId, read: number): Suspicion {
  if (death === null || death.cause === 'unknown') return 'unsure';
  if (death.cause === 'killed') return 'none';
  if (death.running === null) return read > 1 ? 'among' : 'alone';
  if (!death.running.includes(request)) return 'none';
  return death.running.length > 1 ? 'among' : 'alone';
}

/** What a worker does with a retry: send the stored response, report an outcome, or run the handler. */
export type RetriedAction = 'respond' | 'executed' | 'run' | 'unknown';

/** The worker calls this before the handler runs. `entry`: the request's entry in the session's request log. */
export function decideRetried(
  entry: RequestLogEntry | null,
  request: Pick<RetryInput, 'method' | 'declared'>,
  prior: PriorResponse,
): RetriedAction {
  if (entry !== null) {
    if (entry.response !== null) return 'respond';
    // Another request's commit included part of a carried request's changes. A second run would apply them twice.
    return entry.state === 'carried' ? 'unknown' : 'executed';
  }
  if (mayRunAgain(request)) return 'run';
  return prior === 'head' ? 'executed' : 'unknown';
}

/** What a worker does with a request whose Idempotency-Key its session knows. `reused`: the key was another request's. */
export type RepeatedKeyAction = 'respond' | 'executed' | 'unknown' | 'reused';

/** `print`: the fingerprint of the incoming request. */
export function decideRepeated(kept: StoredResponse, print: string): RepeatedKeyAction {
  if (kept.print !== print) return 'reused';
  if (kept.response !== null) return 'respond';
  return kept.state === 'carried' ? 'unknown' : 'executed';
}

/**
 * Routes whose requests may be run again after the death of their worker, as an operator declares them: `POST /cart/*`.
 *
 * A method, one blank, a path. The path is compared segment by segment with the path that was sent, query left out, byte for
 * byte and with case. `*` as a segment stands for one that is not empty, `**` as the last segment for any number of them.
 */
export interface ReplayableRoute {
  readonly method: string;
  readonly segments: readonly string[];
  /** Ends with `**`. */
  readonly isOpen: boolean;
}

export const replayableMax = 100;

const methodPattern = /^[A-Z][A-Z-]{0,31}$/;
const segmentPattern = /^(?:[A-Za-z0-9._~!$&'()+;=:@-]|%[0-9A-Fa-f]{2})*$/;

/** The route spelled by `text`, or what is wrong with it. */
export function parseReplayable(text: string): ReplayableRoute | string {
  const [method = '', path, ...more] = text.trim().split(/ +/);
  if (path === undefined || more.length > 0) return `"${text}" is not a method, a space and a path`;
  if (!methodPattern.test(method)) return `"${text}" does not begin with a method in capitals`;
  if (isIdempotent(method)) return `"${text}" has no effect: ${method} is run again anyway`;
  if (!path.startsWith('/')) return `"${text}" has a path that does not begin with /`;
  const all = path.slice(1).split('/');
  const isOpen = all.at(-1) === '**';
  const segments = isOpen ? all.slice(0, -1) : all;
  const wrong = segments.find((segment) => segment !== '*' && !segmentPattern.test(segment));
  if (wrong !== undefined) {
    return `"${text}" has the segment "${wrong}": a segment is *, at the end also **, or the characters of a path (no commas)`;
  }
  if (!isPlain(segments))
    return `"${text}" has a segment that servers resolve: . or .., an empty one, or an escaped / or .`;
  return { method, segments, isOpen };
}

/** Parses the routes in a Welcome. They were validated with the options, so an invalid one is simply ignored. */
export const parseReplayables = (texts: readonly string[]): readonly ReplayableRoute[] =>
  texts.map(parseReplayable).filter((route) => typeof route !== 'string');

/** Whether a request is one that the operator has declared. `target`: as sent, with its query. */
export function isReplayable(routes: readonly ReplayableRoute[], method: string, target: string): boolean {
  if (routes.length === 0) return false;
  const query = target.search(/[?#]/);
  const path = query < 0 ? target : target.slice(0, query);
  if (!path.startsWith('/')) return false;
  const segments = path.slice(1).split('/');
  // Many apps read `/cart/../transfer` as `/transfer`, so an ambiguous path never matches.
  if (!isPlain(segments)) return false;
  return routes.some((route) => route.method === method && fits(route, segments));
}

function fits({ segments: wanted, isOpen }: ReplayableRoute, segments: readonly string[]): boolean {
  if (isOpen ? segments.length < wanted.length : segments.length !== wanted.length) return false;
  return wanted.every((one, at) => (one === '*' ? segments[at] !== '' : one === segments[at]));
}

/** No segment that some server resolves away or splits: dots, empty ones (but for a last one), escaped dots and slashes. */
const isPlain = (segments: readonly string[]): boolean =>
  segments.every(
    (segment, at) =>
      segment !== '.' &&
      segment !== '..' &&
      (segment !== '' || at === segments.length - 1) &&
      !/%2e|%2f|%5c|\\/i.test(segment),
  );
