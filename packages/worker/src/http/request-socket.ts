import { EventEmitter } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { Stream } from 'node:stream';

/** A symbol, because a private field would fail behind an app's own Proxy. */
export const loan: unique symbol = Symbol('limpet.loan');

/** What a request's socket shows after the request. */
const closed: Socket = new Socket().destroy().end();

export interface ByteCounts {
  readonly bytesRead: number;
  readonly bytesWritten: number;
}

/** One request's use of a connection. */
export class Loan {
  /** The connection, until the loan is closed. */
  socket: Socket;
  /** Null once the loan is closed. */
  req: IncomingMessage | null;
  /** Null once it has closed. */
  res: ServerResponse | null;
  /** The connection's counts before this request. */
  readonly before: ByteCounts;
  /** Its counts now, or at the end of this request. */
  after: ByteCounts;
  /** Not `writableEnded`, because an app may set `finished` itself, and then write its response to the socket. */
  #isEnded = false;

  constructor(socket: Socket, req: IncomingMessage, res: ServerResponse, before: ByteCounts) {
    this.socket = socket;
    this.req = req;
    this.res = res;
    this.before = before;
    this.after = socket;
    res.on('prefinish', () => {
      this.#isEnded = true;
    });
  }

  /** Bytes after the end of a response would begin the next one. */
  get mayWrite(): boolean {
    return this.res !== null && !this.#isEnded;
  }

  /** While its body still arrives, the connection is this request's. */
  get mayAct(): boolean {
    return this.res !== null || this.req?.complete === false;
  }

  close(after: ByteCounts): void {
    this.socket = closed;
    this.req = null;
    this.res = null;
    this.after = after;
  }
}

type Listener = (...args: unknown[]) => void;
const ignore = (): void => {};

function onError(this: Socket): void {
  this.destroy();
}

/**
 * `req.socket` and `res.socket` of one request. It has its own listeners and properties, acts on the connection while the request has that,
 * and is a closed socket afterwards. It is no Proxy, because Node writes the response through it.
 *
 * @public Node and the app call its members.
 */
export class RequestSocket extends EventEmitter {
  readonly [loan]: Loan;
  readonly server: unknown;

  constructor(lent: Loan, server: unknown) {
    super();
    this[loan] = lent;
    this.server = server;
    // Node's own sockets have a listener too, so an error that the app emits does not end the process.
    this.on('error', onError);
  }

  get bytesRead(): number {
    return this[loan].after.bytesRead - this[loan].before.bytesRead;
  }

  get bytesWritten(): number {
    return this[loan].after.bytesWritten - this[loan].before.bytesWritten;
  }

  write(chunk: string, encoding?: BufferEncoding, done?: () => void): boolean {
    return (this[loan].mayWrite ? this[loan].socket : closed).write(chunk, encoding, done);
  }

  end(...args: unknown[]): this {
    const { socket, mayAct, mayWrite } = this[loan];
    const allowed = mayWrite ? args : args.filter((one) => typeof one === 'function');
    Reflect.apply(socket.end, mayAct ? socket : closed, allowed);
    return this;
  }

  cork(): void {
    if (this[loan].mayWrite) this[loan].socket.cork();
  }

  uncork(): void {
    if (this[loan].mayAct) this[loan].socket.uncork();
  }

  setTimeout(ms: number, onTimeout?: Listener): this {
    if (!this[loan].mayAct) return this;
    this[loan].socket.setTimeout(ms);
    if (onTimeout === undefined) return this;
    return ms === 0 ? this.off('timeout', onTimeout) : this.once('timeout', onTimeout);
  }

  override on(event: string | symbol, listener: Listener): this {
    // Node's parser reads past the connection until that has had such a listener.
    if (event === 'data' && this[loan].mayAct) this[loan].socket.on(event, ignore).off(event, ignore);
    return EventEmitter.prototype.on.call(this, event, listener) as this;
  }
}

const { prototype } = RequestSocket;
Object.setPrototypeOf(prototype, Socket.prototype);

// A stream's own versions of these would change the state of the connection.
const { removeListener, removeAllListeners } = EventEmitter.prototype;
const { pipe } = Stream.prototype;
Object.assign(prototype, { addListener: prototype.on, removeListener, off: removeListener, removeAllListeners, pipe });

const actions: readonly string[] = [
  ...['destroy', 'destroySoon', 'resetAndDestroy', 'setNoDelay', 'setKeepAlive', 'setEncoding', 'ref', 'unref'],
  ...['pause', 'resume', 'read', 'push', 'unshift'],
];
for (const name of actions) {
  Reflect.set(prototype, name, function act(this: RequestSocket, ...args: unknown[]): unknown {
    const { socket, mayAct } = this[loan];
    if (!mayAct) return name === 'read' ? null : this;
    const result: unknown = Reflect.apply(Reflect.get(socket, name), socket, args);
    return result === socket ? this : result;
  });
}

// Node's getters, such as `destroyed` and `writableLength`, read these fields.
const ownFields = new Set([...Reflect.ownKeys(new EventEmitter()), 'server']);
for (const key of [...Reflect.ownKeys(closed), '_httpMessage', '_paused', 'parser', 'timeout']) {
  if (ownFields.has(key)) continue;
  Object.defineProperty(prototype, key, {
    configurable: true,
    // Loggers read getters on the prototype too, which has no loan.
    get(this: Partial<RequestSocket>) {
      return (this[loan]?.socket as Record<string | symbol, unknown> | undefined)?.[key];
    },
    set(this: RequestSocket, value: unknown) {
      if (this[loan].mayAct) Reflect.set(this[loan].socket, key, value);
    },
  });
}
