import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type Session, type SessionMiddleware, session } from '@limpet/session';
import type { ServerInterceptor } from './http/app-server.ts';

/** The drill's session attributes, prefixed so that they do not collide with the app's. */
interface DrillAttributes {
  limpetDrillUser?: string;
  limpetDrillCounter?: number;
  limpetDrillList?: readonly string[];
  limpetDrillData?: string;
}

interface EndpointRequest {
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
  readonly query: URLSearchParams;
}

/** Characters of a simulated database result that a page caches in the session. */
const dataLength = 1_000;
/** The longest duration of a fault or an operation. */
const msMax = 120_000;

/**
 * Serves the operations of a failure drill under a secret path, in the app's process and with the real `session()`. It is installed only if
 * the supervisor's welcome contains its token. All other requests go to the app.
 */
export class DrillEndpoint implements ServerInterceptor {
  readonly #interceptor: ServerInterceptor;
  readonly #prefix: string;
  readonly #address: string;
  readonly #withSession: SessionMiddleware;

  /** `address` names this node and incarnation in every response. */
  constructor(
    interceptor: ServerInterceptor,
    token: string,
    address: string,
    withSession: SessionMiddleware = session(),
  ) {
    this.#withSession = withSession;
    this.#interceptor = interceptor;
    this.#prefix = `/${token}/`;
    this.#address = address;
  }

  connection(socket: Socket, port: number): void {
    this.#interceptor.connection(socket, port);
  }

  request(req: IncomingMessage, res: ServerResponse, proceed: () => void): void {
    this.#interceptor.request(req, res, req.url?.startsWith(this.#prefix) ? () => this.#handle(req, res) : proceed);
  }

  upgrade(req: IncomingMessage, socket: Duplex, proceed: () => void): void {
    this.#interceptor.upgrade(req, socket, proceed);
  }

  #handle(req: IncomingMessage, res: ServerResponse): void {
    req.resume();
    const url = new URL(req.url ?? '/', 'http://localhost');
    const call: EndpointRequest = { req, res, query: url.searchParams };
    const [name = ''] = url.pathname.slice(this.#prefix.length).split('/');
    const fault = faults[`${req.method} ${name}`];
    if (fault !== undefined) {
      fault(call.query);
      // Fatal faults send no response: if the request finished before the crash, another one would be blamed.
      if (name === 'block') this.#respond(res, null);
      return;
    }
    if (`${req.method} ${name}` === 'GET data') {
      void sleep(spanOf(call.query, 'data')).then(() => this.#respond(res, null, false));
      return;
    }
    const operation = operations[`${req.method} ${name}`];
    if (operation === undefined) {
      res.writeHead(404, { 'content-length': 0 });
      res.end();
      return;
    }
    this.#withSession(req, res, (error) => {
      if (error) return this.#fail(res);
      this.#operate(call, operation).catch(() => this.#fail(res));
    });
  }

  async #operate(call: EndpointRequest, operation: EndpointHandler): Promise<void> {
    const isWarm = call.query.has('data') ? await findData(call) : undefined;
    this.#respond(call.res, await operation(call), isWarm);
  }

  #respond(res: ServerResponse, shown: object | null, isWarm?: boolean): void {
    const text = JSON.stringify({ shown, by: this.#address, isWarm });
    res.writeHead(200, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) });
    res.end(text);
  }

  #fail(res: ServerResponse): void {
    if (!res.headersSent) res.writeHead(500, { 'content-length': 0 });
    res.end();
  }
}

/** Needs a cast because only the published package declares `req.session`. */
const sessionOf = (req: IncomingMessage): Session & DrillAttributes =>
  (req as IncomingMessage & { readonly session: Session & DrillAttributes }).session;

/** Returns null if no user is signed in. */
function show(kept: DrillAttributes): object | null {
  const { limpetDrillUser: user, limpetDrillCounter: counter = 0, limpetDrillList: list = [] } = kept;
  return user === undefined ? null : { user, counter, list };
}

const spanOf = (query: URLSearchParams, name = 'ms'): number =>
  Math.min(msMax, Math.max(0, Number(query.get(name) ?? 0)));
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Reads and changes the session halfway through the requested duration. The change stays uncommitted for the second half, during which
 * other requests of the session can see it.
 */
async function changeSlowly(
  { req, query }: EndpointRequest,
  change: (kept: DrillAttributes) => void,
): Promise<object | null> {
  const ms = spanOf(query) / 2;
  if (ms > 0) await sleep(ms);
  const kept = sessionOf(req);
  if (kept.limpetDrillUser === undefined) return null;
  change(kept);
  const shown = show(kept);
  if (ms > 0) await sleep(ms);
  return shown;
}

/**
 * Simulates a page that caches data in the session; a miss takes `data` milliseconds. Returns whether it was a hit. Anonymous users get no
 * data.
 */
async function findData({ req, query }: EndpointRequest): Promise<boolean> {
  const kept = sessionOf(req);
  if (kept.limpetDrillUser === undefined) return false;
  if (kept.limpetDrillData !== undefined) return true;
  await sleep(spanOf(query, 'data'));
  kept.limpetDrillData = 'limpet '.repeat(dataLength / 7);
  return false;
}

type EndpointHandler = (call: EndpointRequest) => Promise<object | null>;

const operations: Readonly<Record<string, EndpointHandler>> = {
  'POST login': async ({ req, query }) => {
    // Uses the callback form, because comparisons run this endpoint with express-session.
    await new Promise<void>((resolve, reject) => {
      sessionOf(req).regenerate((error) => (error ? reject(error) : resolve()));
    });
    const kept = sessionOf(req);
    kept.limpetDrillUser = query.get('user') ?? '';
    kept.limpetDrillCounter = 0;
    kept.limpetDrillList = [];
    return show(kept);
  },
  'POST add': (call) =>
    changeSlowly(call, (kept) => {
      kept.limpetDrillCounter = (kept.limpetDrillCounter ?? 0) + 1;
    }),
  'POST append': (call) =>
    changeSlowly(call, (kept) => {
      const list = [...(kept.limpetDrillList ?? []), call.query.get('value') ?? ''];
      kept.limpetDrillList = list.slice(-Number(call.query.get('keep') ?? list.length));
    }),
  'GET read': async ({ req }) => show(sessionOf(req)),
  'POST logout': async ({ req }) => {
    const shown = show(sessionOf(req));
    await sessionOf(req).destroy();
    return shown;
  },
};

/** Ways in which a faulty handler can block or crash its process. */
const faults: Readonly<Record<string, (query: URLSearchParams) => void>> = {
  'GET block': (query) => {
    const until = performance.now() + spanOf(query);
    while (performance.now() < until);
  },
  'GET exit': () => process.exit(1),
  'GET abort': () => process.abort(),
  'GET throw': () => {
    setImmediate(() => {
      throw new Error('thrown by a drill');
    });
  },
  // Until V8 gives up and ends the process.
  'GET memory': () => {
    const hoard: unknown[] = [];
    for (;;) hoard.push(new Array(1 << 20).fill(hoard.length));
  },
};
