import { Agent, type IncomingMessage, request } from 'node:http';
import { dropOldest } from '@limpet/core';

/** How one exchange with the cluster ended, as any HTTP client sees it. */
export type Reply =
  | {
      readonly kind: 'answer';
      readonly status: number;
      /** The value of `Limpet-Outcome`, null when the app answered. */
      readonly outcome: string | null;
      /** Retry-After of a 503 in seconds, or null. */
      readonly retryAfter: number | null;
      readonly text: string;
      /** `name=value` of each cookie that was set. */
      readonly cookies: readonly string[];
    }
  /** The connection was refused, so nothing was sent. */
  | { readonly kind: 'refused' }
  /** The connection closed before the response was complete. */
  | { readonly kind: 'cut' }
  | { readonly kind: 'late' };

export interface DrillRequest {
  readonly method: 'GET' | 'POST';
  readonly path: string;
  readonly cookie: string | null;
  readonly key?: string;
}

/** This must exceed the 10 s that Limpet itself may add to a request by default. */
export const answerMs = 30_000;

const pageLoadEvery = 10;

/** An HTTP client with keep-alive connections. */
export class DrillClient {
  readonly #agent: Agent;
  readonly #host: string;
  readonly #port: number;
  /** Requests say that they come from a page, and some GETs that they load one. */
  isBrowser = false;
  #gets = 0;
  /** Start times of the requests in flight, oldest first. */
  readonly #open = new Set<{ readonly at: number }>();

  constructor(url: string, connections: number) {
    const { hostname, port } = new URL(url);
    this.#host = hostname;
    this.#port = Number(port);
    this.#agent = new Agent({ keepAlive: true, maxSockets: connections, scheduling: 'fifo' });
  }

  /** Never rejects. */
  async ask(asked: DrillRequest): Promise<Reply> {
    const open = { at: performance.now() };
    this.#open.add(open);
    const reply = await this.#exchange(asked);
    this.#open.delete(open);
    return reply;
  }

  /** Whether a request sent before that time is still in flight. */
  hasPendingFrom(before: number): boolean {
    const [oldest] = this.#open;
    return oldest !== undefined && oldest.at < before;
  }

  #exchange({ method, path, cookie, key }: DrillRequest): Promise<Reply> {
    return new Promise((resolve) => {
      const headers: Record<string, string> = { accept: 'application/json' };
      if (cookie !== null) headers.cookie = cookie;
      if (this.isBrowser)
        headers['sec-fetch-dest'] = method === 'GET' && ++this.#gets % pageLoadEvery === 0 ? 'document' : 'empty';
      if (key !== undefined) headers['idempotency-key'] = `"${key}"`;
      if (method === 'POST') headers['content-length'] = '0';
      const outgoing = request(
        { host: this.#host, port: this.#port, method, path, headers, agent: this.#agent, timeout: answerMs },
        (incoming) => readResponse(incoming, resolve),
      );
      let isLate = false;
      outgoing.once('timeout', () => {
        isLate = true;
        outgoing.destroy();
      });
      outgoing.on('error', (error: NodeJS.ErrnoException) => {
        resolve({ kind: isLate ? 'late' : error.code === 'ECONNREFUSED' ? 'refused' : 'cut' });
      });
      outgoing.end();
    });
  }

  close(): void {
    this.#agent.destroy();
  }
}

const readSeconds = (text: string | undefined): number | null =>
  text !== undefined && /^[0-9]{1,4}$/.test(text) ? Number(text) : null;

function readResponse(incoming: IncomingMessage, resolve: (reply: Reply) => void): void {
  let text = '';
  incoming.setEncoding('utf8');
  incoming.on('data', (piece: string) => {
    text += piece;
  });
  incoming.once('error', () => resolve({ kind: 'cut' }));
  incoming.once('close', () => resolve({ kind: 'cut' }));
  incoming.once('end', () => {
    const outcome = incoming.headers['limpet-outcome'];
    resolve({
      kind: 'answer',
      status: incoming.statusCode ?? 0,
      outcome: typeof outcome === 'string' ? outcome : null,
      retryAfter: incoming.statusCode === 503 ? readSeconds(incoming.headers['retry-after']) : null,
      text,
      cookies: (incoming.headers['set-cookie'] ?? []).map((line) => line.split(';', 1)[0] ?? ''),
    });
  });
}

/** Above this number the oldest cookies are dropped. */
const cookiesMax = 20;

/** Keeps a user's cookies, so that page requests do not create a new session each time. */
export class CookieJar {
  readonly #pairs = new Map<string, string>();

  store(cookies: readonly string[]): void {
    for (const pair of cookies) {
      const [name = ''] = pair.split('=', 1);
      this.#pairs.delete(name);
      this.#pairs.set(name, pair);
      dropOldest(this.#pairs, cookiesMax);
    }
  }

  /** The value of the `Cookie` header, null without any. */
  get header(): string | null {
    return this.#pairs.size === 0 ? null : [...this.#pairs.values()].join('; ');
  }
}
