import type { IdempotencyDigests, RequestId } from '@limpet/core';
import type { CommitInput, Engine, Participant, SessionHandle, Verdict } from '@limpet/session';

/**
 * Stores the response to a request with an Idempotency-Key for which `session()` has not run. Its commit changes nothing else in the
 * client's session.
 */
export class ResponseRecorder implements Participant {
  readonly #engine: Engine;
  readonly #held: SessionHandle;
  readonly #request: RequestId;
  readonly #keyed: IdempotencyDigests;
  #isLogged = false;

  constructor(engine: Engine, held: SessionHandle, request: RequestId, keyed: IdempotencyDigests) {
    this.#engine = engine;
    this.#held = held;
    this.#request = request;
    this.#keyed = keyed;
  }

  /** Without a response, commits only the key. That happens before the first byte is sent, so the request never runs twice. */
  reach(answer: Uint8Array | null): Verdict | Promise<Verdict> {
    if (this.#isLogged && answer === null) return { kind: 'safe' };
    this.#isLogged = true;
    const input: CommitInput = {
      change: { set: new Map(), remove: [] },
      destroy: false,
      carries: [],
      answer,
      keyed: this.#keyed,
      bury: null,
    };
    const verdict = this.#engine.commit(this.#held, this.#request, input);
    return verdict instanceof Promise ? verdict.then(unlessGone) : unlessGone(verdict);
  }

  delivered(): void {
    this.#engine.delivered(this.#held, this.#request);
  }

  end(over: () => void): void {
    if (!this.#isLogged) {
      const verdict = this.reach(null);
      // The response has ended, so a failure cannot be reported.
      if (verdict instanceof Promise) verdict.catch(() => {});
    }
    this.#engine.close(this.#held.id, this.#request);
    over();
  }

  held(): SessionHandle {
    return this.#held;
  }
}

/** If the session has ended meanwhile, no change is lost: the response is sent, but not stored. */
const unlessGone = (verdict: Verdict): Verdict => (verdict.kind === 'gone' ? { kind: 'safe' } : verdict);
