import { randomBytes } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { readCookie } from '@limpet/core';
import type { Engine, WorkerRequestContext } from '@limpet/session';

/**
 * After a client has come from elsewhere, answers to requests that it had sent there before may still reach it. For so long
 * it is not trusted to have been here only, in milliseconds.
 */
export const settlingMs = 10_000;

const noLine = (): string => '';

export interface LastProcessCookieOptions {
  readonly engine: Pick<Engine, 'doubt'>;
  readonly cookieName: string;
  /** Whether the cookie is sent over TLS only; `auto`: when the request came so. */
  readonly secureCookie: boolean | 'auto';
  /** Milliseconds since the epoch. */
  readonly now?: () => number;
}

/**
 * Which process has answered a client last, told by a cookie of the client: `<process>.<since when, in seconds>`. Where it was
 * this one, nobody else has shown the client a newer session than the one in memory here. Otherwise, and without the cookie, the
 * memory is compared with the repository before the app sees it. It is given only when it changes.
 */
export class LastProcessCookie {
  readonly #options: LastProcessCookieOptions;
  readonly #now: () => number;
  readonly #name: string;
  readonly #process = randomBytes(6).toString('base64url');

  constructor(options: LastProcessCookieOptions) {
    this.#options = options;
    this.#now = options.now ?? Date.now;
    this.#name = `${options.cookieName}-last`;
  }

  /** Before anything is opened for the request. Gives the line for the head of its answer, asked for when that leaves. */
  meet(req: IncomingMessage, context: WorkerRequestContext): () => string {
    const { engine } = this.#options;
    if (engine.doubt === undefined) return noLine;
    const [process, since = ''] = (readCookie(req.headers.cookie, this.#name)[0] ?? '').split('.');
    const wasHere = process === this.#process;
    const isSettled = wasHere && this.#now() - Number.parseInt(since, 36) * 1_000 >= settlingMs;
    const { session } = context;
    if (session !== null && !isSettled) engine.doubt(session);
    return () => {
      const held = context.participant?.held() ?? null;
      if (wasHere || held === null || held.deleted || held.mark.version === 0) return '';
      // No other process has ever answered with a session that begins here.
      const from = session === null ? 0 : Math.ceil(this.#now() / 1_000);
      return this.#line(req, `${this.#process}.${from.toString(36)}`);
    };
  }

  #line({ headers }: IncomingMessage, value: string): string {
    const { secureCookie } = this.#options;
    const isSecure = secureCookie === 'auto' ? headers['x-forwarded-proto'] === 'https' : secureCookie;
    return `set-cookie: ${this.#name}=${value}; Path=/; HttpOnly; SameSite=Lax${isSecure ? '; Secure' : ''}\r\n`;
  }
}
