import type { ServerResponse } from 'node:http';
import type { RequestSession } from '../request/request-session.ts';

/** How long a handler may still change its session after the client has disconnected. */
export const lingerMs = 30_000;

/** Ends a request's use of its session when both the handler and the connection are done with the response. */
export class ResponseEnd {
  readonly #res: ServerResponse;
  readonly #session: RequestSession;
  /** Set while the client has gone and the handler is still running. */
  #finish: (() => void) | null = null;

  /** `observer` is told when the app ends the response, before the last commit. */
  constructor(res: ServerResponse, session: RequestSession, observer?: { beforeCommit(): void }) {
    this.#res = res;
    this.#session = session;
    const { end } = res;
    const self = this;
    res.end = function (this: ServerResponse, ...args: unknown[]) {
      if (!this.writableEnded) {
        observer?.beforeCommit();
        session.commitLast();
      }
      const result = Reflect.apply(end, this, args);
      self.#finish?.();
      return result;
    } as typeof res.end;
  }

  /** The connection is done with the request. A handler that still runs keeps its session until it ends the response, `lingerMs` at most. */
  closed(over?: () => void): void {
    if (this.#finish !== null) return;
    if (this.#res.writableEnded) {
      this.#session.end();
      over?.();
      return;
    }
    this.#session.commitRest();
    this.#finish = () => {
      clearTimeout(timer);
      this.#session.end();
      over?.();
    };
    const timer = setTimeout(this.#finish, lingerMs).unref();
  }
}
