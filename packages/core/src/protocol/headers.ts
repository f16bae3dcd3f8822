import type { StoreRejection } from './store.ts';

/**
 * Headers between balancer and worker. They are the last ones of a request's head; a client's own are refused or
 * removed, the app never sees them, and the balancer never lets one out.
 */
export const internalPrefix = 'limpet-';

export const internalHeaders = {
  /** Request id; echoed by the worker on every final response, else the balancer refuses the answer. */
  request: 'limpet-request',
  /** View number of the sender (`term.number`), both ways. */
  view: 'limpet-view',
  /** 1, 2, 3: which attempt of this request. Above 1 the request log is asked before the handler runs (P1). */
  attempt: 'limpet-attempt',
  /** What an earlier attempt brought back: `nothing` or `head` (P20). Absent on the first attempt. */
  prior: 'limpet-prior',
  /** The session id the balancer found and verified, absent when there is none. The worker's app uses this one. */
  session: 'limpet-session',
  /** Digests of the Idempotency-Key and of the request it came with (idempotency-key.ts). Absent without a key. */
  key: 'limpet-key',
  /** Milliseconds that Limpet may still add to this request (claims, acknowledgements, views). */
  deadline: 'limpet-deadline',
  /** `192.0.2.7 51234 https`: whose request it is, as the app is to see it on its socket. */
  client: 'limpet-client',
  /** `1`: the worker answers 102 once it has admitted the request; until then the body is held back (P20). */
  admit: 'limpet-admit',
  /** `1`: the client has sent further session ids. A worker where this one has ended answers 421 `ended`, and the next is tried. */
  others: 'limpet-others',
  /** `1`: the supervisor's own probe, answered by the worker with 204 in front of the app. */
  probe: 'limpet-probe',
  /** `none` on a response of an app that has not asked for Limpet's sessions: what it knows of its users is in its own memory. */
  sessions: 'limpet-sessions',
  /** On a response made by Limpet in the worker instead of the app: a WorkerVerdict. Never let out under this name. */
  verdict: 'limpet-verdict',
} as const;

/** What a client learns when Limpet, not the app, answered: the one public header, `Limpet-Outcome`. */
export const outcomeHeader = 'limpet-outcome';

/**
 * `not-executed`: certain that nothing ran, 503 with Retry-After. `unknown`: cannot be known, 502 (worker died) or 504
 * (deadline). `executed`: it ran and its answer is lost, 502. Both 503 with Retry-After where it is harmless to run it
 * again. `gone`: the session ended while the request ran, 409. `overtaken`: it ran, and another node had changed the same data of the session: nothing of its change was saved, 409. `running`: an earlier request with the same
 * Idempotency-Key still runs, 409. `full`: it ran, and there was no room for the new session it would have begun, or for its change in the session log, 503 with
 * Retry-After. `too-large`: it ran, and its session would have been too large to be kept: nothing of it was changed, 500.
 */
export type Outcome = 'not-executed' | 'unknown' | 'executed' | 'gone' | 'overtaken' | 'running' | 'full' | 'too-large';

/**
 * What a worker says in the place of its app. `reused`: this Idempotency-Key was another request's, nothing was executed, 422.
 * `schema`: another version of the app has written the session, and this one cannot read it, 503.
 * `unwritable`: the session log could not take the change, 503 with the outcome `full`. A StoreRejection: the same of a repository.
 */
export type WorkerVerdict = Outcome | 'reused' | 'schema' | 'unwritable' | StoreRejection;
