import type { IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { isIP } from 'node:net';
import type { Config } from '@limpet/config';
import { LimpetError, messageOf } from '@limpet/core';
import type { Pace } from '@limpet/system';
import { isPortOverlapped, portError, urlOf } from '../../processes/bind-port.ts';
import type { ProcessEnvironment } from '../../processes/environment.ts';
import { ownFile } from '../../settings/releases.ts';
import { EventStream } from './event-stream.ts';
import { readPageFile } from './page-files.ts';
import { type AdminBackend, findRoute } from './routes.ts';
import { loadToken, Token } from './token.ts';

/** Further connections are closed at once, to bound the supervisor's memory. */
const connectionsMax = 200;
const eventsPath = '/api/events';

type AdminOptions = Pick<ProcessEnvironment, 'options' | 'run' | 'warn' | 'pace'>;

/** The admin port: the dashboard, and the API under it. Checks the host, origin and token of each request, and routes it. */
export class Admin {
  url = '';
  readonly #options: Config;
  readonly #backend: AdminBackend;
  readonly #pace: Pace;
  readonly #token: Token;
  readonly #events: EventStream;
  readonly #server = createServer((req, res) => void this.#onRequest(req, res));

  /** Throws LIMPET_SECRET_FILE for the token's file. */
  constructor({ options, run, warn, pace }: AdminOptions, backend: AdminBackend) {
    this.#options = options;
    this.#pace = pace;
    this.#backend = backend;
    this.#token = new Token(loadToken(run.adminToken), warn);
    this.#events = new EventStream(backend.timeline, (audience) => backend.snapshot(audience));
    this.#server.maxConnections = connectionsMax;
  }

  get tokenHash(): string {
    return this.#token.hash;
  }

  /** Rejects with LIMPET_PORT_IN_USE or LIMPET_PORT_REFUSED. */
  listen(): Promise<this> {
    const { adminHost: host, adminPort: port } = this.#options;
    if (isPortOverlapped(host, port)) return Promise.reject(portError('EADDRINUSE', host, port, '--admin-port'));
    return new Promise((resolve, reject) => {
      this.#server.once('error', (error: NodeJS.ErrnoException) =>
        reject(portError(error.code ?? error.message, host, port, '--admin-port')),
      );
      this.#server.listen({ host, port }, () => {
        this.url = urlOf(host, (this.#server.address() as AddressInfo).port);
        resolve(this);
      });
    });
  }

  close(): Promise<void> {
    this.#events.end();
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
    });
  }

  async #onRequest(req: IncomingMessage, res: ServerResponse): Promise<void> {
    res.setHeader('cache-control', 'no-store');
    res.setHeader('x-content-type-options', 'nosniff');
    res.setHeader('referrer-policy', 'no-referrer');
    try {
      await this.#answer(req, res);
    } catch (error) {
      // Closes the connection instead of reading the rest of the body.
      if (!req.complete) res.shouldKeepAlive = false;
      refuse(res, error);
    }
  }

  async #answer(req: IncomingMessage, res: ServerResponse): Promise<void> {
    const { headers } = req;
    const { pathname: path, searchParams: query } = targetOf(req.url);
    const { adminHost: host } = this.#options;
    if (!isOwnHost(headers.host, host)) throw new LimpetError('LIMPET_ADMIN_HOST', { host: headers.host ?? '' });
    const found = findRoute(path);
    if (found === null && !path.startsWith('/api/')) return this.#page(path, req, res);
    if (!isSameSite(headers)) throw new LimpetError('LIMPET_ADMIN_ORIGIN');
    const isTrusted = this.#isTrusted(req);
    // Probes and scrapes come all day, and must not keep a quiet cluster awake.
    if (path.startsWith('/api/')) this.#pace.markActive();
    if (path.startsWith('/api/') || path === '/metrics') await this.#backend.refresh();
    if (path === eventsPath) {
      allow(req, res, ['GET']);
      return this.#events.open(res, afterOf(headers['last-event-id'], query.get('after')), isTrusted ? 'text' : 'open');
    }
    if (found === null) throw new LimpetError('LIMPET_ADMIN_PATH', { path });
    const { route, names } = found;
    allow(req, res, route.method === 'GET' ? readMethods : ['POST']);
    if (route.needsToken && !isTrusted) throw new LimpetError('LIMPET_ADMIN_TOKEN');
    const body = route.method === 'POST' ? await readBody(req) : null;
    const given = await route.answer(this.#backend, { query, names, body, isTrusted });
    if (route.type === undefined) sendJson(res, route.code, given);
    else send(res, route.code, { 'content-type': route.type }, String(given));
  }

  /** A wrong token is refused even where none is needed, so that the client is not silently treated as anonymous. */
  #isTrusted({ headers, socket }: IncomingMessage): boolean {
    if (headers.authorization === undefined) return false;
    if (this.#token.accepts(headers.authorization, socket.remoteAddress ?? 'nobody')) return true;
    throw new LimpetError('LIMPET_ADMIN_TOKEN');
  }

  async #page(path: string, req: IncomingMessage, res: ServerResponse): Promise<void> {
    allow(req, res, readMethods);
    const file = await readPageFile(ownFile(this.#options.dashboard, this.#options.app), path);
    if (file === null) throw new LimpetError('LIMPET_ADMIN_PATH', { path });
    send(res, 200, file.headers, file.body);
  }
}

const readMethods = ['GET', 'HEAD'] as const;

/** Throws LIMPET_METHOD for others. */
function allow({ method = '' }: IncomingMessage, res: ServerResponse, methods: readonly string[]): void {
  if (methods.includes(method)) return;
  res.setHeader('allow', methods.join(', '));
  throw new LimpetError('LIMPET_METHOD', { method });
}

/** Throws LIMPET_BAD_REQUEST unless the target is a path. */
function targetOf(target = '/'): URL {
  // With a host in front: `//evil.example/` is a path here, not another server.
  const url = target.startsWith('/') ? `http://admin${target}` : '';
  if (URL.canParse(url)) return new URL(url);
  throw new LimpetError('LIMPET_BAD_REQUEST', { what: 'the target is not a path' });
}

/** A reconnecting browser sends Last-Event-ID. A page that has fetched the timeline uses the query parameter. */
function afterOf(header: string | string[] | undefined, query: string | null): number | null {
  const id = Number(header ?? query ?? Number.NaN);
  return Number.isFinite(id) ? id : null;
}

function refuse(res: ServerResponse, error: unknown): void {
  if (res.headersSent) return void res.destroy();
  const known = error instanceof LimpetError ? error : null;
  if (known?.code === 'LIMPET_ADMIN_TOKEN') res.setHeader('www-authenticate', 'Bearer realm="limpet"');
  const code = known?.code ?? 'LIMPET_BAD_COMMAND';
  sendJson(res, known?.status ?? 500, { code, message: messageOf(error) });
}

const sendJson = (res: ServerResponse, code: number, body: unknown): void =>
  send(res, code, { 'content-type': 'application/json; charset=utf-8' }, `${JSON.stringify(body)}\n`);

function send(res: ServerResponse, code: number, headers: OutgoingHttpHeaders, body: string | Buffer): void {
  res.writeHead(code, { ...headers, 'content-length': Buffer.byteLength(body) }).end(body);
}

const bytesMax = 4_096;

/**
 * The JSON of a request; null when it has no body. A form of another site can send text, but not this type without a CORS preflight.
 * Rejects with LIMPET_ADMIN_BODY, LIMPET_BODY_TOO_LARGE or LIMPET_BAD_REQUEST.
 */
async function readBody(req: IncomingMessage): Promise<unknown> {
  const parts: Buffer[] = [];
  let bytes = 0;
  // Otherwise the connection would be destroyed before the error response is sent.
  for await (const part of req.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > bytesMax) throw new LimpetError('LIMPET_BODY_TOO_LARGE');
    parts.push(part);
  }
  if (bytes === 0) return null;
  if (!/^application\/json *(?:;|$)/i.test(req.headers['content-type'] ?? ''))
    throw new LimpetError('LIMPET_ADMIN_BODY');
  try {
    return JSON.parse(Buffer.concat(parts).toString());
  } catch {
    throw new LimpetError('LIMPET_BAD_REQUEST', { what: 'the body is not valid JSON' });
  }
}

/**
 * DNS rebinding: a page of evil.example whose name is made to point at 127.0.0.1 could read this port with the
 * visitor's browser. Such a request carries that name as its host; addresses and loopback names cannot be rebound.
 */
export function isOwnHost(header: string | undefined, configured: string): boolean {
  const match = /^(\[[0-9a-f:.]+\]|[^:[\]]+)(?::\d{1,5})?$/i.exec(header ?? '');
  const name = match?.[1]?.toLowerCase();
  if (name === undefined) return false;
  if (name.startsWith('[')) return isIP(name.slice(1, -1)) === 6;
  return isIP(name) !== 0 || name === 'localhost' || name.endsWith('.localhost') || name === configured.toLowerCase();
}

/**
 * Cross-site requests: a page of any site can have its visitor's browser send them here. Browsers say so in `Origin`, or in
 * `Sec-Fetch-Site` where they send no origin; programs that are no browsers send neither.
 */
export function isSameSite(headers: IncomingHttpHeaders): boolean {
  const { origin, host, 'sec-fetch-site': site } = headers;
  if (site !== undefined && site !== 'same-origin' && site !== 'none') return false;
  return origin === undefined || (URL.canParse(origin) && new URL(origin).host === host?.toLowerCase());
}
