import type { IncomingMessage, ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { countGarbage } from '@limpet/balancer/responses';
import type { RelayWorker } from '@limpet/worker/relay-worker';
import type { CommandPort } from './command-port.ts';
import { IdleConnections } from './connection.ts';
import { Exchange, type ExchangeContext, type UnsentRequest } from './exchange.ts';
import { formatRequestHead } from './heads.ts';

/**
 * A connection breaks before the shell, and npm below it, have reported the command's death. A request has to be running at that moment, or
 * one that crashes the command would never be suspected.
 */
const deathMs = 500;

/** Passes the requests and WebSockets of a worker on to its command. */
export class Relay implements ExchangeContext {
  readonly idle = new IdleConnections();
  readonly giveBack: RelayWorker['giveBack'];
  readonly isRetry: RelayWorker['isRetry'];
  readonly failRequest: RelayWorker['failRequest'];
  readonly #port: Pick<CommandPort, 'number' | 'host' | 'untilOpen'>;
  readonly #closedMsMax: number;
  readonly #onClosedPort: () => void;
  /** The requests that have no connection yet. Each says whether it waits for the port to open again. */
  readonly #unsent = new Map<UnsentRequest, boolean>();
  readonly #ownIdle = new WeakMap<object, IdleConnections>();
  #closedTimer: NodeJS.Timeout | null = null;
  #isClosed = false;

  /** `onClosedPort`: the command still runs, but has not listened for half of a request's deadline. */
  constructor(
    port: Pick<CommandPort, 'number' | 'host' | 'untilOpen'>,
    worker: Pick<RelayWorker, 'giveBack' | 'isRetry' | 'failRequest'> & {
      readonly settings: { readonly deadlineMs: number };
    },
    onClosedPort: () => void,
  ) {
    this.#port = port;
    this.giveBack = worker.giveBack;
    this.isRetry = worker.isRetry;
    this.failRequest = worker.failRequest;
    this.#closedMsMax = worker.settings.deadlineMs / 2;
    this.#onClosedPort = onClosedPort;
  }

  get port(): number {
    return this.#port.number;
  }

  request(req: IncomingMessage, res: ServerResponse): void {
    new Exchange(this, req, res).begin();
  }

  /** From the handshake on, the bytes pass unread. The balancer checks the response. */
  upgrade(req: IncomingMessage, client: Socket, early: Buffer): void {
    let command: Socket | null = null;
    const begin = (socket: Socket): void => {
      this.forget(request);
      socket.write(Buffer.concat([Buffer.from(formatRequestHead(req), 'latin1'), early]));
      client.pipe(socket).pipe(client, { end: false });
      for (const one of [client, socket]) one.on('data', countGarbage);
      const end = (): void => void client.destroySoon();
      socket.once('close', () => (socket.bytesRead === 0 ? this.afterBreak(end) : end()));
    };
    const request: UnsentRequest = {
      connect: (host) => {
        const socket = connect({ host, port: this.port, noDelay: true }, () => begin(socket));
        socket.on('error', (error: NodeJS.ErrnoException) => error.syscall === 'connect' && this.dial(request, error));
        command = socket;
      },
      giveUp: (mayRetry) => {
        command?.destroy();
        this.giveBack(req, mayRetry);
      },
    };
    client.once('close', () => {
      this.forget(request);
      command?.destroySoon();
    });
    this.dial(request);
  }

  /** The command takes no more requests. Those that it has not got go back to the balancer. */
  close(): void {
    this.#isClosed = true;
    this.idle.closeAll();
    const unsent = [...this.#unsent.keys()];
    this.#unsent.clear();
    for (const request of unsent) request.giveUp(true);
  }

  idleOf({ socket }: IncomingMessage, isNeeded: boolean): IdleConnections | undefined {
    if (isNeeded && !this.#ownIdle.has(socket)) this.#ownIdle.set(socket, new IdleConnections());
    return this.#ownIdle.get(socket);
  }

  dial(request: UnsentRequest, error?: NodeJS.ErrnoException): void {
    const { host } = this.#port;
    // A dying command resets the connections that it has not accepted yet.
    const isRefused = error?.code === 'ECONNREFUSED' || error?.code === 'ECONNRESET';
    if (this.#isClosed || (error !== undefined && !isRefused)) {
      this.forget(request);
      request.giveUp(this.#isClosed);
      return;
    }
    const isWaiting = host === null || isRefused;
    this.#unsent.set(request, isWaiting);
    if (isWaiting) this.#awaitPort();
    else request.connect(host);
  }

  forget(request: UnsentRequest): void {
    this.#unsent.delete(request);
  }

  afterBreak(cut: () => void): void {
    setTimeout(cut, deathMs);
  }

  /** The command is dying, or starts its server anew, as one that watches its files does. */
  #awaitPort(): void {
    if (this.#closedTimer !== null) return;
    const timer = setTimeout(() => {
      if (this.#isClosed) return;
      this.close();
      this.#onClosedPort();
    }, this.#closedMsMax);
    this.#closedTimer = timer;
    void this.#port.untilOpen().then(() => {
      clearTimeout(timer);
      this.#closedTimer = null;
      for (const [request, isWaiting] of [...this.#unsent]) if (isWaiting) this.dial(request);
    });
  }
}
