import { Agent, request as httpRequest, type IncomingHttpHeaders, type OutgoingHttpHeaders } from 'node:http';
import { hangMs } from './wait-until.ts';

export interface TestResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
  /** The `Limpet-Outcome` header of Limpet's own responses, or null. */
  readonly outcome: string | null;
  json<T = { [key: string]: unknown }>(): T;
}

export interface RequestOptions {
  readonly method?: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: string | Buffer;
  readonly timeoutMs?: number;
  readonly agent?: Agent;
}

const sharedAgent = new Agent({ keepAlive: true, maxSockets: 256 });

/** Sends one request and reads the whole response. Rejects only on a connection error or a timeout. */
export function fetchOnce(url: string | URL, options: RequestOptions = {}): Promise<TestResponse> {
  const { method = 'GET', headers = {}, body, timeoutMs = hangMs, agent = sharedAgent } = options;
  return new Promise((resolve, reject) => {
    const framing = body === undefined ? {} : { 'content-length': Buffer.byteLength(body) };
    const outgoing = httpRequest(url, { method, agent, headers: { ...framing, ...headers } }, (incoming) => {
      const pieces: Buffer[] = [];
      incoming.on('data', (piece: Buffer) => pieces.push(piece));
      incoming.once('error', reject);
      incoming.once('close', () => {
        if (!incoming.complete) reject(new Error(`${method} ${url}: cut after ${Buffer.concat(pieces).length} bytes`));
        const text = Buffer.concat(pieces).toString();
        resolve({
          status: incoming.statusCode ?? 0,
          headers: incoming.headers,
          body: text,
          outcome: [incoming.headers['limpet-outcome'] ?? null].flat()[0] ?? null,
          json: () => JSON.parse(text),
        });
      });
    });
    outgoing.setTimeout(timeoutMs, () => outgoing.destroy(new Error(`${method} ${url}: silent for ${timeoutMs} ms`)));
    outgoing.once('error', reject);
    outgoing.end(body);
  });
}

/** The connections that a client's requests go over. */
export interface ClientTransport {
  fetch(url: URL, options: RequestOptions): Promise<TestResponse>;
  close(): void;
}

/** HTTP/1 keep-alive connections. */
export const keptConnections = (agent = new Agent({ keepAlive: true, maxSockets: 100 })): ClientTransport => ({
  fetch: (url, options) => fetchOnce(url, { agent, ...options }),
  close: () => agent.destroy(),
});

/** Simulates a browser, with a cookie jar and keep-alive connections. */
export class Client {
  readonly url: string;
  readonly cookies = new Map<string, string>();
  readonly #way: ClientTransport;

  constructor(url: string, way: ClientTransport = keptConnections()) {
    this.url = url;
    this.#way = way;
  }

  get cookieHeader(): string {
    return [...this.cookies].map(([name, value]) => `${name}=${value}`).join('; ');
  }

  async send(path: string, options: RequestOptions = {}): Promise<TestResponse> {
    const cookie = this.cookieHeader;
    const headers = { ...(cookie ? { cookie } : {}), ...options.headers };
    const response = await this.#way.fetch(new URL(path, this.url), { ...options, headers });
    for (const line of response.headers['set-cookie'] ?? []) this.#take(line);
    return response;
  }

  get(path: string, options: RequestOptions = {}): Promise<TestResponse> {
    return this.send(path, options);
  }

  post(path: string, body: string | Buffer = '', options: RequestOptions = {}): Promise<TestResponse> {
    return this.send(path, { ...options, method: 'POST', body });
  }

  close(): void {
    this.#way.close();
  }

  #take(line: string): void {
    const [pair = '', ...attributes] = line.split(';').map((part) => part.trim());
    const at = pair.indexOf('=');
    const name = pair.slice(0, at);
    const value = pair.slice(at + 1);
    const ends = attributes.some((attribute) => /^max-age=0$|^expires=thu, 01 jan 1970/i.test(attribute));
    if (value === '' || ends) this.cookies.delete(name);
    else this.cookies.set(name, value);
  }
}
