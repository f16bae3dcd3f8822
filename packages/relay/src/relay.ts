import type { IncomingMessage, ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { countGarbage } from '@limpet/balancer/client';
import { SwapRemoveSet } from '@limpet/core';
import type { RelayWorker } from '@limpet/worker/relay-worker';
import { CommandPools } from './command-pools.ts';
import type { CommandPort } from './command-port.ts';
import { Exchange, type ExchangeContext, type UnsentRequest } from './exchange.ts';
import { formatHandshake } from './heads.ts';

/**
 * A connection breaks before the shell, and npm below it, have reported the command's death. A request has to be running at that moment, or
 * one that crashes the command would never be suspected.
 */
const deathMs = 500;

/** Passes the requests and WebSockets of a worker on to its command. */
export class Relay implements ExchangeContext {
  readonly giveBack: RelayWorker['giveBack'];
  readonly isRetry: RelayWorker['isRetry'];
  readonly failRequest: RelayWorker['failRequest'];
  readonly #port: Pick<CommandPort, 'number' | 'host' | 'untilOpen'>;
  readonly #closedMsMax: number;
  readonly #onClosedPort: () => void;
  /** The requests whose connection is being made. */
  readonly #connecting = new SwapRemoveSet<UnsentRequest>();
  /** Those that wait for the port to open again, in order. */
  readonly #waiting = new Set<UnsentRequest>();
  /** By host: a command that opens its port anew may do so at the other loopback address. */
  readonly #pools = new Map<string, CommandPools>();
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
      socket.write(Buffer.concat([Buffer.from(formatHandshake(req), 'latin1'), early]));
      client.pipe(socket).pipe(client, { end: false });
      for (const one of [client, socket]) one.on('data', countGarbage);
      const end = (): void => void client.destroySoon();
      socket.once('close', () => (socket.bytesRead === 0 ? this.afterBreak(end) : end()));
    };
    const request: UnsentRequest = {
      at: 0,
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
    for (const pools of this.#pools.values()) pools.close();
    const unsent = [...this.#waiting, ...this.#connecting.empty()];
    this.#waiting.clear();
    for (const request of unsent) request.giveUp(true);
  }

  poolsAt(host: string): CommandPools {
    return this.#pools.getOrInsertComputed(host, () => new CommandPools(host, this.port));
  }

  dial(request: UnsentRequest, error?: NodeJS.ErrnoException): void {
    const { host } = this.#port;
    // A dying command resets the connections that it has not accepted yet.
    const isRefused = error?.code === 'ECONNREFUSED' || error?.code === 'ECONNRESET';
    this.forget(request);
    if (this.#isClosed || (error !== undefined && !isRefused)) request.giveUp(this.#isClosed);
    else if (host === null || isRefused) {
      this.#waiting.add(request);
      this.#awaitPort();
    } else {
      this.#connecting.enter(request);
      request.connect(host);
    }
  }

  forget(request: UnsentRequest): void {
    if (!this.#connecting.leave(request)) this.#waiting.delete(request);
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
      for (const request of [...this.#waiting]) this.dial(request);
    });
  }
}
