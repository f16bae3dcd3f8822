import {
  decideRepeated,
  decideRetried,
  isReplayable,
  LimpetError,
  type NodeId,
  type PriorResponse,
  type Rank,
  type RepeatedKeyAction,
  type ReplayableRoute,
  type RetriedAction,
  type SessionId,
  unreachable,
  type ViewNumber,
} from '@limpet/core';
import type { Engine, RecordedRequest, WorkerRequestContext } from '@limpet/session';
import type { ViewFeed } from '../control/view-feed.ts';
import { decideAdmission } from './admission-rule.ts';
import { IdempotencyLocks } from './idempotency-locks.ts';
import { ResponseRecorder } from './response-recorder.ts';
import type { RunningRequests } from './running-requests.ts';

export interface RequestAdmissionOptions {
  readonly node: NodeId;
  readonly incarnation: number;
  readonly views: ViewFeed;
  readonly engine: Engine;
  readonly rank: Rank;
  readonly running: RunningRequests;
  /** Requests of these routes may run again after a death. */
  readonly replayable: readonly ReplayableRoute[];
}

/** What Limpet itself answers, and what that says about the request; null: it is a probe, and served. */
export type LimpetResponse =
  | { readonly status: 204; readonly verdict: null }
  | { readonly status: 421 | 503; readonly verdict: 'not-executed' }
  | { readonly status: 421; readonly verdict: 'ended' }
  | { readonly status: 502; readonly verdict: 'executed' | 'unknown' }
  | { readonly status: 504; readonly verdict: 'unknown' }
  | { readonly status: 409; readonly verdict: 'running' }
  | { readonly status: 422; readonly verdict: 'reused' };

/** One request at the door, and what can become of it. */
export interface AdmissionRequest {
  readonly context: WorkerRequestContext;
  readonly method: string;
  readonly target: string;
  /** The view the balancer routed by. */
  readonly view: ViewNumber;
  readonly attempt: number;
  /** What earlier attempts left behind; null: certain that nothing of it has run anywhere. */
  readonly prior: PriorResponse | null;
  readonly isProbe: boolean;
  /** The client has sent further sessions: they are tried when this one has ended. */
  readonly hasOthers?: boolean;
  /** Nobody waits for an answer any more. */
  readonly isGone: () => boolean;
  /** To the app. */
  readonly proceed: () => void;
  readonly replay: (response: Uint8Array) => void;
  readonly respond: (response: LimpetResponse) => void;
}

/**
 * Decides what becomes of a request before the app sees it, in this order: view and primary (P1), the supervisor's probe,
 * its turn under its key, the log of a retried one and the answers kept under its key (P2, P20). Without waiting, all of
 * it is one synchronous step, so nothing changes between the decision and the handler. Knows nothing of HTTP.
 */
export class RequestAdmission {
  readonly #options: RequestAdmissionOptions;
  readonly #turns = new IdempotencyLocks();
  #stopping = false;

  constructor(options: RequestAdmissionOptions) {
    this.#options = options;
  }

  /** From now on every request is answered 421: certain that nothing of it has run. */
  stop(): void {
    this.#stopping = true;
  }

  /** It counts as running until the function returned is called: when its response is over, or the connection. */
  enter(context: WorkerRequestContext): () => void {
    const { engine, running } = this.#options;
    const run = running.begin(context.request);
    let over = false;
    return () => {
      if (over) return;
      over = true;
      context.isOver = true;
      running.linger(run);
      const end = (): void => {
        running.end(run);
        this.#giveTurn(context);
      };
      // The session layer closes what it has opened, when its handler is done; without it the reception was the only one.
      if (context.participant !== null) {
        context.participant.end(end);
        return;
      }
      if (context.session !== null) engine.close(context.session, context.request);
      end();
    };
  }

  admit(visit: AdmissionRequest): void {
    const { node, incarnation, views, rank } = this.#options;
    const { session } = visit.context;
    const rule = decideAdmission({ node, incarnation, view: views.current, asked: visit.view, session, rank });
    if (this.#stopping || rule.kind === 'elsewhere') {
      visit.respond(refused);
      return;
    }
    if (rule.kind === 'wait') {
      this.#wait(visit);
      return;
    }
    if (visit.isProbe) {
      this.#probe(visit);
      return;
    }
    // An earlier attempt may have ended the session itself: the log tells.
    if (visit.hasOthers && visit.attempt === 1 && session !== null) this.#preferLiving(visit, session);
    else this.#begin(visit);
  }

  /** The balancer tries the client's next session when this one has ended. Nothing of the request has run. */
  #preferLiving(visit: AdmissionRequest, session: SessionId): void {
    const { engine } = this.#options;
    const { request, waitLeftMs } = visit.context;
    Promise.resolve(engine.open(session, request, waitLeftMs)).then(
      (held) => {
        engine.close(session, request);
        if (visit.isGone()) return;
        if (held === null) this.#passOn(visit);
        else this.#begin(visit);
      },
      (error: unknown) => {
        if (!visit.isGone()) giveUp(visit, error);
      },
    );
  }

  /** Has the next session tried, unless an earlier request under the same key has ended this one: it would run there again. */
  #passOn(visit: AdmissionRequest): void {
    this.#recall(
      visit,
      ({ kept }) => {
        if (kept === null) visit.respond({ status: 421, verdict: 'ended' });
        else this.#begin(visit);
      },
      (error) => giveUp(visit, error),
    );
  }

  #begin(visit: AdmissionRequest): void {
    const turn = this.#takeTurn(visit.context);
    if (turn === 'running') visit.respond({ status: 409, verdict: turn });
    else if (turn === 'reused') visit.respond({ status: 422, verdict: turn });
    else if (visit.attempt > 1 || turn === 'taken') this.#askFirst(visit);
    else this.#proceed(visit);
  }

  /** One request at a time runs under a key of a session. `free`: no key, or no session that it could belong to. */
  #takeTurn(context: WorkerRequestContext): 'free' | 'taken' | 'running' | 'reused' {
    const { session, keyed } = context;
    return session === null || keyed === null ? 'free' : this.#turns.take(session, keyed, context);
  }

  #giveTurn(context: WorkerRequestContext): void {
    const { session, keyed } = context;
    if (session !== null && keyed !== null) this.#turns.give(session, keyed, context);
  }

  #wait(visit: AdmissionRequest): void {
    const { context } = visit;
    const from = performance.now();
    void this.#options.views.reach(visit.view, Math.max(0, context.waitLeftMs)).then((reached) => {
      context.waitLeftMs -= performance.now() - from;
      if (visit.isGone()) return;
      if (reached) this.admit(visit);
      else visit.respond(refused);
    });
  }

  /** Proves that a session whose primary died is served again: whatever stands in a user's way stands in the probe's. */
  #probe(visit: AdmissionRequest): void {
    this.#recall(
      visit,
      () => visit.respond({ status: 204, verdict: null }),
      () => visit.respond({ status: 503, verdict: 'not-executed' }),
    );
  }

  /** What an earlier attempt, or an earlier request under the same key, has left behind decides before the handler runs. */
  #askFirst(visit: AdmissionRequest): void {
    if (visit.prior !== null && this.#options.running.overlaps(visit.context.request)) {
      // An earlier attempt gave up on the connection, not on the handler: what it will have done is not in the log yet.
      visit.respond({ status: 502, verdict: 'unknown' });
      return;
    }
    this.#recall(
      visit,
      (recalled) => this.#obey(visit, recalled),
      (error) => giveUp(visit, error),
    );
  }

  #obey(visit: AdmissionRequest, recalled: RecordedRequest): void {
    const decision = this.#decide(visit, recalled);
    switch (decision) {
      case 'run':
        this.#proceed(visit);
        return;
      case 'respond': {
        const response = recalled.kept?.answer ?? recalled.entry?.answer;
        if (response) visit.replay(response);
        else visit.respond({ status: 502, verdict: 'executed' });
        return;
      }
      case 'reused':
        visit.respond({ status: 422, verdict: decision });
        return;
      case 'executed':
      case 'unknown':
        visit.respond({ status: 502, verdict: decision });
        return;
      default:
        unreachable(decision);
    }
  }

  #decide(
    { context, method, target, prior }: AdmissionRequest,
    { entry, kept }: RecordedRequest,
  ): RetriedAction | RepeatedKeyAction {
    const { keyed } = context;
    if (kept !== null && keyed !== null) return decideRepeated(kept, keyed.print);
    if (entry === null && prior === null) return 'run';
    const declared = keyed !== null || isReplayable(this.#options.replayable, method, target);
    return decideRetried(entry, { method, declared }, prior ?? 'nothing');
  }

  /** Loads the session and looks the request up in it; what is found is safe to be shown (P4). */
  #recall(
    { context, isGone }: AdmissionRequest,
    recalled: (found: RecordedRequest) => void,
    failed: (error: unknown) => void,
  ): void {
    const { session, request, keyed } = context;
    if (session === null) {
      recalled({ entry: null, kept: null });
      return;
    }
    Promise.resolve(this.#options.engine.recall(session, request, keyed?.key ?? null)).then(
      (found) => {
        if (!isGone()) recalled(found);
      },
      (error: unknown) => {
        if (!isGone()) failed(error);
      },
    );
  }

  #proceed(visit: AdmissionRequest): void {
    const { context } = visit;
    const { session, request, keyed } = context;
    if (keyed === null || session === null) {
      visit.proceed();
      return;
    }
    const { engine } = this.#options;
    Promise.resolve(engine.open(session, request)).then(
      (held) => {
        if (visit.isGone()) {
          // It may have left before it was opened.
          engine.close(session, request);
          return;
        }
        // `session()` takes its place, if the handler meets it.
        if (held !== null) context.participant = new ResponseRecorder(engine, held, request, keyed);
        visit.proceed();
      },
      (error: unknown) => {
        if (!visit.isGone()) giveUp(visit, error);
      },
    );
  }
}

const refused: LimpetResponse = { status: 421, verdict: 'not-executed' };

/** The session could not be loaded. In time: what an earlier attempt did stays in the dark. Here: it is loaded elsewhere. */
function giveUp(visit: AdmissionRequest, error: unknown): void {
  if (error instanceof LimpetError && error.code === 'LIMPET_MOVED') visit.respond(refused);
  else if (visit.prior === null) visit.respond({ status: 503, verdict: 'not-executed' });
  else visit.respond({ status: 504, verdict: 'unknown' });
}
