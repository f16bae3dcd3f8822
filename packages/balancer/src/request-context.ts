import {
  type Greeting,
  isReplayable,
  type Keyed,
  type Prior,
  type RequestId,
  type SessionId,
  type Visit,
} from '@limpet/core';
import type { AttemptListener } from './attempt.ts';
import type { Patience, Settings } from './cluster.ts';
import { ConnectionCache } from './connection-cache.ts';
import type { Downstream } from './downstream.ts';
import type { FarSide } from './far-side.ts';
import { keyedOf } from './keyed.ts';
import { withoutCookie } from './other-sessions.ts';
import { momentNow, visitOf } from './pools/visit-of.ts';
import type { RequestHead } from './request-head.ts';
import { newRequestId } from './request-id.ts';
import type { Body } from './upload.ts';

/** One request from its parsed head to its response, over all attempts, in either lane and to any kind of upstream. */
export class RequestContext {
  id: RequestId = newRequestId();
  head: RequestHead;
  readonly body: Body;
  readonly down: Downstream;
  /** As they were when the request arrived. */
  readonly settings: Settings;
  readonly patience: Patience;
  readonly cache: ConnectionCache;
  /** Its signature is valid. */
  session: SessionId | null;
  /** Which version of the app it is to see; null: its session says it, or there is only one. */
  readonly greeting: Greeting | null;
  /** Digests of its Idempotency-Key and of the request. */
  readonly keyed: Keyed | null;
  /** The client, by its key, or the operator, by a route, has said that it may run again after a crash. */
  declared: boolean;
  /** False once more of a long body has been read than is kept: it cannot be sent again. */
  replayable = true;
  /** Makes an attempt at an upgrade; null: an ordinary request. */
  upgrade: ((side: FarSide, listener: AttemptListener) => void) | null = null;
  /** Stops counting it among the concurrent requests of its session. */
  leaveSession: (() => void) | null = null;

  /** The node or external upstream of the last attempt; null: none. */
  node: string | null = null;
  retries = 0;
  /** Retries at another upstream than the attempt before. */
  failovers = 0;
  /** Failed attempts that an upstream may have run. */
  runs = 0;
  /** What they brought back; null: it is certain that nothing has run. */
  prior: Prior | null = null;
  /** An earlier attempt may still be running. */
  mayRun = false;
  /** The next attempt counts against the limit of concurrent retries. */
  isRetry = false;

  /** `session` and those that the client has sent after it. */
  #sessions: readonly SessionId[];
  #visit: Visit | null = null;

  constructor(
    settings: Settings,
    head: RequestHead,
    body: Body,
    down: Downstream,
    patience: Patience,
    cache = new ConnectionCache(),
  ) {
    this.settings = settings;
    this.head = head;
    this.body = body;
    this.down = down;
    this.patience = patience;
    this.cache = cache;
    this.#sessions = cache.sessionsOf(head, settings);
    this.session = this.#sessions[0] ?? null;
    this.keyed = keyedOf(head, body);
    this.declared = this.keyed !== null || isReplayable(settings.replayable, head.method, head.path);
    const hasChoice = this.session === null && settings.versions.isOpen;
    this.greeting = hasChoice ? settings.versions.greet(this.visit, momentNow(), Math.random()) : null;
  }

  /** The request as the rules of session affinity read it. */
  get visit(): Visit {
    this.#visit ??= visitOf(this.head, this.cache.affinity);
    return this.#visit;
  }

  get hasOtherSessions(): boolean {
    return this.#sessions.length > 1;
  }

  /** Goes on to the next session id of the request: one that has ended must not hide one that is alive. */
  skipSession(): void {
    if (this.session === null || !this.hasOtherSessions) return;
    this.head = withoutCookie(this.head, this.session);
    this.#visit = null;
    this.#sessions = this.#sessions.slice(1);
    this.session = this.#sessions[0] ?? null;
  }
}
