import { spanOf } from '../../../support/wait-until.ts';
import { type ClientConnection, chat, type Incoming } from './connections.ts';
import type { Act, Leaving, PlannedClient } from './plan.ts';
import type { Site } from './site.ts';

export interface SentRequest {
  readonly id: string;
  readonly incoming: Incoming;
  /** Its body may not fit into the first window of TCP. */
  readonly isLarge: boolean;
  /** What its client has done after sending it whole. */
  client: 'waits' | 'leaves' | 'half-closes';
}

/** One user, with the cookies and the connections of a browser or a program. */
export class Visitor {
  readonly plan: PlannedClient;
  readonly site: Site;
  /** In the order of sending, without those that have only prepared the scene. */
  readonly sent: SentRequest[] = [];
  readonly #headers: Record<string, string> = {};
  readonly #connections: ClientConnection[] = [];
  #used = 0;
  #prepared = 0;

  constructor(plan: PlannedClient, site: Site) {
    this.plan = plan;
    this.site = site;
    if (plan.identity === 'token') this.#headers.authorization = `Bearer token-of-${plan.name}-0123456789abcdef`;
  }

  /** Signs in, and opens the connections that are to be open before the scene. */
  async prepare(connections: number): Promise<void> {
    const { identity, isConnected } = this.plan;
    const hasCookies = identity === 'session' || identity === 'cookie';
    const greet = async (page: string): Promise<ClientConnection> => {
      const connection = await this.site.connect();
      const { incoming } = this.#send(connection, `${this.plan.name}-hello${this.#prepared++}`, 'GET', page);
      await this.site.until(() => incoming.state !== 'open', `the greeting of ${this.plan.name}`);
      if (incoming.status !== 200) throw new Error(`the greeting of ${this.plan.name} got ${incoming.status}`);
      const cookies = incoming.headers.flatMap(([name, value]) => (name === 'set-cookie' ? value.split(';', 1) : []));
      if (hasCookies) this.#headers.cookie ??= cookies.join('; ');
      return connection;
    };
    const first = await greet(identity === 'session' ? 'sign-in' : hasCookies ? 'cookie' : 'page');
    if (!isConnected) return first.leave('close');
    this.#connections.push(first);
    while (this.site.protocol !== 'HTTP/2' && this.#connections.length < connections)
      this.#connections.push(await greet('page'));
  }

  /** One on which nothing is under way, or the only one of HTTP/2. */
  async nextConnection(): Promise<ClientConnection> {
    const at = this.site.protocol === 'HTTP/2' ? 0 : this.#used++;
    this.#connections[at] ??= await this.site.connect();
    return this.#connections[at];
  }

  /** `open`: the body is only the first part. */
  send(connection: ClientConnection, method: string, page: string, bytes = 10, open?: OpenBody): SentRequest {
    const request = this.#send(connection, `${this.plan.name}.${this.sent.length}`, method, page, bytes, open);
    this.sent.push(request);
    return request;
  }

  openWebSocket(): void {
    const id = `${this.plan.name}.${this.sent.length}`;
    const incoming = chat(this.site.host.port, this.site.protocol, id, this.#headers);
    this.sent.push({ id, incoming, isLarge: false, client: 'waits' });
  }

  #send(
    connection: ClientConnection,
    id: string,
    method: string,
    page: string,
    bytes = 0,
    open?: OpenBody,
  ): SentRequest {
    const body = Buffer.alloc(method === 'GET' ? 0 : bytes, id);
    const length = open === undefined ? body.length : open.length;
    const headers = { ...this.#headers, ...(method !== 'GET' && length !== null && { 'content-length': `${length}` }) };
    const path = `/${page}${page.includes('?') ? '&' : '?'}id=${id}`;
    return {
      id,
      incoming: connection.send({ method, path, headers, body, isOpen: open !== undefined }),
      isLarge: body.length > 50_000,
      client: 'waits',
    };
  }

  async leave(
    connection: ClientConnection,
    requests: readonly SentRequest[],
    { way, afterMs }: Leaving,
  ): Promise<void> {
    await connection.flushed();
    if (afterMs > 0) await spanOf(afterMs);
    // A reset discards what the kernel has not sent yet, and a stream that is cancelled within its first packet has never arrived.
    if (way !== 'close' && (this.site.protocol === 'HTTP/2' || requests.some(({ isLarge }) => isLarge)))
      await this.site.letBalancerRun();
    for (const request of requests) request.client = 'leaves';
    connection.leave(way);
  }

  halfClose(connection: ClientConnection, requests: readonly SentRequest[]): void {
    for (const request of requests) request.client = 'half-closes';
    connection.halfClose();
  }

  /** Waits until the client and the app have seen the end of the request. */
  async ended({ id, incoming, client }: SentRequest): Promise<void> {
    await this.site.until(() => client === 'leaves' || incoming.state !== 'open', `the response to ${id}`);
    if (incoming.state === 'declined') return;
    const isLeftInPipeline = client === 'leaves' && this.plan.act.kind === 'pipelines';
    // Node never starts the later requests of a pipeline whose client has left.
    if (isLeftInPipeline && this.site.host.cluster === null) return;
    await this.site.sees(id, 'request closed');
    // Node may never close a response that still waits behind another one when their connection ends.
    if (incoming.state === 'whole' || this.plan.act.kind !== 'pipelines') await this.site.sees(id, 'response closed');
  }

  close(): void {
    for (const connection of this.#connections) connection.leave('close');
  }
}

interface OpenBody {
  readonly length: number | null;
}

/**
 * An act has three parts, with a `yield` between them. The first prepares it. The second runs while the app may be blocked, so it never
 * waits for the app. The third waits for the results.
 */
type Performance = AsyncGenerator<void, void>;

/** `spreadMs`: the time over which a client spreads several requests. */
export async function* perform(visitor: Visitor, spreadMs: number): Performance {
  const { act } = visitor.plan;
  await visitor.prepare(countConnections(visitor));
  if (act.kind === 'listens') yield* listen(visitor);
  else {
    yield;
    if (act.kind === 'autosaves') yield* autosave(visitor, act, spreadMs);
    else if (act.kind === 'tries again') yield* tryAgain(visitor, act);
    else if (act.kind === 'opens a WebSocket') yield visitor.openWebSocket();
    else yield* performOn(await visitor.nextConnection(), visitor, act);
  }
  for (const request of visitor.sent) await visitor.ended(request);
}

/** A blocked Node makes no handshake, so the connections of a client that is connected are all opened before the scene. */
function countConnections({ plan: { act }, site }: Visitor): number {
  if (act.kind === 'autosaves') return act.sizes.length;
  return act.kind === 'tries again' && site.protocol === 'TLS' ? act.times + 1 : 1;
}

async function* listen(visitor: Visitor): Performance {
  const { id, incoming } = visitor.send(await visitor.nextConnection(), 'GET', 'stream?events&pieces=1&repeats=1');
  await visitor.site.until(() => incoming.body !== '', `the first event of ${id}`);
  yield;
  yield;
  visitor.site.open(`${id}-0`);
}

async function* tryAgain(visitor: Visitor, { method, times }: Act & { kind: 'tries again' }): Performance {
  for (let at = 0; at <= times; at++) {
    const connection = await visitor.nextConnection();
    const request = visitor.send(connection, method, 'save');
    if (at === times) break;
    // Otherwise a busy balancer would read the close together with the request, and take it for a client that still listens.
    await visitor.site.letBalancerRun();
    await visitor.leave(connection, [request], { way: 'close', afterMs: 400 });
  }
  yield;
}

async function* autosave(
  visitor: Visitor,
  { method, sizes, leaves }: Act & { kind: 'autosaves' },
  spreadMs: number,
): Performance {
  const left: Promise<void>[] = [];
  for (const [at, bytes] of sizes.entries()) {
    const connection = await visitor.nextConnection();
    const request = visitor.send(connection, method, 'save', bytes);
    const isShared = visitor.site.protocol === 'HTTP/2';
    if (leaves !== null && (!isShared || at === sizes.length - 1))
      left.push(visitor.leave(connection, isShared ? visitor.sent : [request], leaves));
    // Without a pause, the streams of HTTP/2 leave in one packet.
    if (spreadMs > 0 || !isShared) await spanOf(spreadMs / sizes.length);
  }
  await Promise.all(left);
  yield;
}

async function* performOn(
  connection: ClientConnection,
  visitor: Visitor,
  act: Exclude<Act, { kind: 'autosaves' | 'tries again' | 'listens' | 'opens a WebSocket' }>,
): Performance {
  const { site } = visitor;
  switch (act.kind) {
    case 'crowd':
    case 'clicks': {
      const [page, methods] = act.kind === 'crowd' ? ['page', Array(act.clicks).fill('GET')] : ['count', act.methods];
      for (const [at, method] of methods.entries()) {
        const { id, incoming } = visitor.send(connection, method, page);
        if (at === 0) yield;
        await site.until(() => incoming.state !== 'open', `the response to ${id}`);
      }
      return;
    }
    case 'gives up':
    case 'half-closes': {
      const request = visitor.send(connection, act.method, act.page, act.kind === 'gives up' ? act.bytes : 10);
      if (act.kind === 'gives up') await visitor.leave(connection, [request], act.leaves);
      else {
        if (act.afterMs > 0) await spanOf(act.afterMs);
        visitor.halfClose(connection, [request]);
      }
      yield;
      // A query is still running when the app learns of this.
      await site.sees(request.id, 'response closed');
      return site.open(request.id);
    }
    case 'pipelines': {
      const requests = act.methods.map((method) => visitor.send(connection, method, 'save'));
      if (act.leaves !== null) await visitor.leave(connection, requests, act.leaves);
      else if (act.halfCloses) visitor.halfClose(connection, requests);
      return yield;
    }
    case 'uploads': {
      const half = act.bytes / 2;
      const request = visitor.send(connection, 'POST', 'save', half, { length: act.hasLength ? act.bytes : null });
      yield;
      await site.sees(request.id, 'request');
      if (act.leaves === null) return connection.finish(Buffer.alloc(half, 'rest'));
      request.client = 'leaves';
      return connection.leave(act.leaves.way);
    }
    case 'queries': {
      const { id } = visitor.send(connection, act.method, 'query');
      yield;
      await site.sees(id, 'body');
      return site.open(id);
    }
    case 'streams': {
      const request = visitor.send(connection, 'GET', `stream?pieces=${act.pieces}&repeats=${act.repeats}`);
      yield;
      for (let piece = 0; piece < act.pieces; piece++) {
        const hasPiece = (): boolean => request.incoming.body.length === 2 * act.repeats * (piece + 1);
        await site.until(hasPiece, `piece ${piece} of ${request.id}`);
        if (act.leaves !== null && piece === act.pieces - 1) {
          request.client = 'leaves';
          connection.leave(act.leaves.way);
          await site.sees(request.id, 'response closed');
        }
        site.open(`${request.id}-${piece}`);
      }
      return;
    }
    case 'makes the app call itself':
      visitor.send(connection, 'GET', 'self');
      return yield;
  }
}
