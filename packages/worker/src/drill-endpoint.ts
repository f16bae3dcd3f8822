import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type Session, type SessionMiddleware, session } from '@limpet/session';
import type { ServerInterceptor } from './http/app-server.ts';

/** What the drill keeps in a session. Prefixed: the app of the user has names of its own. */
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

/** What a page keeps of the data layer's answer, in characters: the sums of an account, say. */
const dataLength = 1_000;
/** A fault or an operation that takes longer than this is no drill any more, in milliseconds. */
const msMax = 120_000;

/**
 * Puts the operations that a failure drill knows in front of the app, under a path that only the drill can guess, in the app's own process
 * and with the product's own `session()`. Only there when the supervisor's welcome brings its token; every
 * other request goes its usual way.
 */
export class DrillEndpoint implements ServerInterceptor {
  readonly #front: ServerInterceptor;
  readonly #prefix: string;
  readonly #address: string;
  readonly #withSession: SessionMiddleware;

  /** `address`: which incarnation answers, told in every answer. */
  constructor(front: ServerInterceptor, token: string, address: string, withSession: SessionMiddleware = session()) {
    this.#withSession = withSession;
    this.#front = front;
    this.#prefix = `/${token}/`;
    this.#address = address;
  }

  connection(socket: Socket, port: number): void {
    this.#front.connection(socket, port);
  }

  request(req: IncomingMessage, res: ServerResponse, proceed: () => void): void {
    this.#front.request(req, res, req.url?.startsWith(this.#prefix) ? () => this.#visit(req, res) : proceed);
  }

  upgrade(req: IncomingMessage, socket: Duplex, proceed: () => void): void {
    this.#front.upgrade(req, socket, proceed);
  }

  #visit(req: IncomingMessage, res: ServerResponse): void {
    req.resume();
    const url = new URL(req.url ?? '/', 'http://localhost');
    const visit: EndpointRequest = { req, res, query: url.searchParams };
    const [name = ''] = url.pathname.slice(this.#prefix.length).split('/');
    const fault = faults[`${req.method} ${name}`];
    if (fault !== undefined) {
      fault(visit.query);
      // An answer that leaves before the end of its process would let another request be taken for the culprit.
      if (name === 'block') this.#respond(res, null);
      return;
    }
    if (`${req.method} ${name}` === 'GET data') {
      void sleep(spanOf(visit.query, 'data')).then(() => this.#respond(res, null, false));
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
      this.#operate(visit, operation).catch(() => this.#fail(res));
    });
  }

  async #operate(visit: EndpointRequest, operation: EndpointHandler): Promise<void> {
    const isWarm = visit.query.has('data') ? await findData(visit) : undefined;
    this.#respond(visit.res, await operation(visit), isWarm);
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

/** What the middleware has put there; the public type of a request is declared by the published package only. */
const sessionOf = (req: IncomingMessage): Session & DrillAttributes =>
  (req as IncomingMessage & { readonly session: Session & DrillAttributes }).session;

/** The session as it is now; null: nobody has signed in. */
function show(kept: DrillAttributes): object | null {
  const { limpetDrillUser: user, limpetDrillCounter: counter = 0, limpetDrillList: list = [] } = kept;
  return user === undefined ? null : { user, counter, list };
}

const spanOf = (query: URLSearchParams, name = 'ms'): number =>
  Math.min(msMax, Math.max(0, Number(query.get(name) ?? 0)));
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Reads and changes the session in one step, half of the given time after the request came and half before it is
 * answered: what it has changed is unfinished for that long, and others of the session may meet it.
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
 * A page that needs data: from the session when it is there, else from a data layer that takes `data` milliseconds, and then kept. Whether it was
 * there. Who is not signed in is shown no data.
 */
async function findData({ req, query }: EndpointRequest): Promise<boolean> {
  const kept = sessionOf(req);
  if (kept.limpetDrillUser === undefined) return false;
  if (kept.limpetDrillData !== undefined) return true;
  await sleep(spanOf(query, 'data'));
  kept.limpetDrillData = 'limpet '.repeat(dataLength / 7);
  return false;
}

type EndpointHandler = (visit: EndpointRequest) => Promise<object | null>;

const operations: Readonly<Record<string, EndpointHandler>> = {
  'POST login': async ({ req, query }) => {
    // By its callback, which express-session has, too: a comparison puts the door before that.
    await new Promise<void>((resolve, reject) => {
      sessionOf(req).regenerate((error) => (error ? reject(error) : resolve()));
    });
    const kept = sessionOf(req);
    kept.limpetDrillUser = query.get('user') ?? '';
    kept.limpetDrillCounter = 0;
    kept.limpetDrillList = [];
    return show(kept);
  },
  'POST add': (visit) =>
    changeSlowly(visit, (kept) => {
      kept.limpetDrillCounter = (kept.limpetDrillCounter ?? 0) + 1;
    }),
  'POST append': (visit) =>
    changeSlowly(visit, (kept) => {
      const list = [...(kept.limpetDrillList ?? []), visit.query.get('value') ?? ''];
      kept.limpetDrillList = list.slice(-Number(visit.query.get('keep') ?? list.length));
    }),
  'GET read': async ({ req }) => show(sessionOf(req)),
  'POST logout': async ({ req }) => {
    const shown = show(sessionOf(req));
    await sessionOf(req).destroy();
    return shown;
  },
};

/** What a bad page does to its process. */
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
