import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  type BodyChunk,
  ByteRange,
  countGarbage,
  hasUnreadReset,
  lender,
  type ReceivedHead,
  type ResponseHead,
  ResponseReader,
  type ResponseSink,
  readBuffer,
} from '@limpet/balancer/responses';
import { connectionAuthScheme, isSafe } from '@limpet/core';
import { CommandConnection, type ConnectionUser, type IdleConnections } from './connection.ts';
import { formatInterim, formatRequestHead, responseLines } from './heads.ts';

/** A request that waits for a connection to the command. */
export interface UnsentRequest {
  /** The command listens at this address. */
  connect(host: string): void;
  /** It will get no connection. `mayRetry`: another attempt may find one. */
  giveUp(mayRetry: boolean): void;
}

/** What an exchange needs of its relay. */
export interface ExchangeContext {
  readonly port: number;
  /** The idle connections that all visitors share. */
  readonly idle: IdleConnections;
  /** Those of one visitor's connection, which NTLM signs in as a whole. */
  idleOf(req: IncomingMessage, isNeeded: boolean): IdleConnections | undefined;
  /** Calls the request's `connect` when the command listens. `error`: why its last connection has failed. */
  dial(request: UnsentRequest, error?: NodeJS.ErrnoException): void;
  /** The request has its connection, or needs none any more. */
  forget(request: UnsentRequest): void;
  giveBack(req: IncomingMessage, mayRetry: boolean): void;
  isRetry(req: IncomingMessage): boolean;
  failRequest(req: IncomingMessage): void;
  /** Calls `cut` unless the command turns out to have died. */
  afterBreak(cut: () => void): void;
}

/** So much of a body may wait for the command. A smaller one is sent whole, even if its client has left by then. */
const waitingBytesMax = 256 * 1024;
const noBytes = Buffer.alloc(0);

/**
 * One request on its way to the command, and its response on the way back. Both bodies stream, each until its own end.
 *
 * The command may close an idle connection at any moment, and nothing then tells whether it has read a request. So only a request that may
 * run twice is sent over a used connection, and over a new one if that breaks. That is its one retry, so the balancer's own retry gets a new
 * connection at once.
 */
export class Exchange implements ConnectionUser, ResponseSink, UnsentRequest {
  readonly #context: ExchangeContext;
  readonly #req: IncomingMessage;
  readonly #res: ServerResponse;
  readonly #reader = new ResponseReader(this);
  readonly #isChunked: boolean;
  readonly #hasBody: boolean;
  readonly #isRepeatable: boolean;
  readonly #idle: IdleConnections;
  #connection: CommandConnection | null = null;
  /** The body that has come before the connection; null once it is sent. */
  #waiting: (Buffer | string)[] | null = [];
  #waitingBytes = 0;
  #isBodyWhole: boolean;
  /** It was sent over a used connection, from which no response has come yet. */
  #isOnUsed = false;
  /** How often the command may have got it. */
  #sends = 0;
  #head: ResponseHead | null = null;
  #isHeadHeld = false;
  #isReusable = false;
  #isResponseWhole = false;
  #hasClientLeft = false;

  constructor(context: ExchangeContext, req: IncomingMessage, res: ServerResponse) {
    const { headers } = req;
    this.#context = context;
    this.#req = req;
    this.#res = res;
    this.#isChunked = headers['transfer-encoding'] !== undefined;
    this.#hasBody = this.#isChunked || (headers['content-length'] ?? '0') !== '0';
    this.#isBodyWhole = !this.#hasBody;
    this.#isRepeatable = !this.#hasBody && isSafe(req.method ?? '');
    const signsIn = headers.authorization !== undefined && connectionAuthScheme.test(headers.authorization);
    this.#idle = context.idleOf(req, signsIn) ?? context.idle;
  }

  begin(): void {
    this.#res.on('close', () => this.#isResponseWhole || this.#onClientLeft());
    if (this.#hasBody) this.#readBody();
    // A sign-in holds only on its own connection.
    const maySendAgain = this.#isRepeatable && !this.#context.isRetry(this.#req);
    const used = maySendAgain || this.#idle !== this.#context.idle ? this.#idle.take() : null;
    this.#connection = used;
    if (used === null) this.#context.dial(this);
    else {
      this.#isOnUsed = maySendAgain;
      used.user = this;
      this.#send(used);
    }
  }

  connect(host: string): void {
    this.#connection = new CommandConnection(host, this.#context.port, this);
  }

  giveUp(mayRetry: boolean): void {
    this.#drop();
    if (this.#sends > 0) this.#break();
    else if (!this.#hasClientLeft) this.#context.giveBack(this.#req, mayRetry);
  }

  onConnect(): void {
    this.#context.forget(this);
    if (this.#connection !== null) this.#send(this.#connection);
  }

  #send(connection: CommandConnection): void {
    const { socket } = connection;
    const waiting = this.#waiting ?? [];
    this.#waiting = null;
    this.#sends += 1;
    this.#reader.begin(this.#req.method ?? '');
    if (!this.#hasBody) socket.write(formatRequestHead(this.#req), 'latin1');
    else {
      connection.readOnAfterReset();
      socket.cork();
      for (const part of [formatRequestHead(this.#req), ...waiting]) socket.write(part, 'latin1');
      socket.uncork();
      if (!socket.writableNeedDrain) this.#req.resume();
    }
    if (this.#hasClientLeft) this.#leave();
  }

  #readBody(): void {
    const req = this.#req;
    req.on('data', (chunk: Buffer) => {
      countGarbage(chunk);
      this.#write(this.#isChunked ? [`${chunk.length.toString(16)}\r\n`, chunk, '\r\n'] : [chunk]);
    });
    // The command sees a cut body as cut. After a refusal only the socket tells of that, and the command may wait for the rest.
    const { socket } = req;
    const onClose = (): unknown => req.complete || this.#drop();
    socket.once('close', onClose);
    req.on('end', () => {
      socket.off('close', onClose);
      if (this.#isChunked) this.#write(['0\r\n\r\n']);
      this.#isBodyWhole = true;
      if (this.#isResponseWhole) this.#release();
    });
  }

  #write(parts: readonly (Buffer | string)[]): void {
    if (this.#waiting !== null) {
      this.#waiting.push(...parts);
      for (const part of parts) this.#waitingBytes += part.length;
      if (this.#waitingBytes > waitingBytesMax) this.#req.pause();
      return;
    }
    if (this.#connection === null || this.#connection.isReset) return;
    const { socket } = this.#connection;
    socket.cork();
    for (const part of parts) socket.write(part, 'latin1');
    socket.uncork();
    if (socket.writableLength > waitingBytesMax) this.#req.pause();
  }

  onDrain(): void {
    this.#req.resume();
  }

  onRead(length: number): void {
    const fault = this.#isResponseWhole
      ? 'bytes after the end of a response'
      : this.#reader.readBorrowed(readBuffer, length);
    if (fault !== null) this.#isReusable = false;
    if (this.#isResponseWhole) this.#release();
    else if (this.#isOnUsed && (fault !== null || this.#connection === null)) this.#sendAgain();
    else if (fault !== null) this.#refuse(fault);
    else if (this.#isHeadHeld) this.data(noBytes);
  }

  head(received: ReceivedHead): void {
    const { head } = received;
    // That is how some servers close an idle connection.
    if (this.#isOnUsed && head.status === 408) {
      this.#drop();
      return;
    }
    this.#isOnUsed = false;
    if (head.fault !== null) this.#refuse(head.fault);
    else if (head.isFinal) this.#beginResponse(received);
    else this.#res.socket?.write(formatInterim(head), 'latin1');
  }

  #beginResponse({ head, isLast, namesBody }: ReceivedHead): void {
    this.#head = head;
    // Some servers send the body that they have named, although the method or the status has none.
    this.#isReusable = !isLast && !head.isUntilClose && !(namesBody && head.bytes === 0);
    this.#isHeadHeld = true;
    this.#res.writeHead(head.status, head.statusText, responseLines(head, this.#req, this.#context.port));
  }

  data(chunk: BodyChunk): void {
    const connection = this.#connection;
    if (this.#head === null || connection === null) return;
    this.#isHeadHeld = false;
    if (chunk instanceof ByteRange) lender.writeResponse(this.#res, chunk.borrow());
    else this.#res.write(chunk);
    if (this.#res.writableLength <= waitingBytesMax || connection.socket.isPaused()) return;
    connection.socket.pause();
    this.#res.once('drain', () => connection.socket.resume());
  }

  end(trailers: readonly string[] = []): void {
    if (this.#head === null || this.#connection === null) return;
    const lines = trailers.length === 0 ? trailers : this.#head.forwardedTrailers(trailers);
    if (lines.length > 0)
      this.#res.addTrailers(
        lines.flatMap((name, at) => (at % 2 === 0 ? [[name, lines[at + 1] ?? ''] as [string, string]] : [])),
      );
    this.#head.source?.release();
    this.#isResponseWhole = true;
    this.#connection.socket.resume();
    this.#res.end();
  }

  onEnd(error: NodeJS.ErrnoException | null): void {
    if (this.#connection === null) return;
    if (error?.syscall === 'connect') this.#context.dial(this, error);
    else if (this.#isOnUsed) this.#sendAgain();
    else this.#onClosed(error !== null || this.#connection.isReset || hasUnreadReset(this.#connection.socket));
  }

  #onClosed(isReset: boolean): void {
    // A server that refuses a request without reading all of it resets the connection after its whole error page.
    if (this.#head !== null && (!isReset || this.#head.status >= 400)) this.#reader.close();
    this.#isReusable = false;
    if (this.#isResponseWhole && !isReset) this.#release();
    else this.#drop();
    if (!this.#isResponseWhole) this.#break();
  }

  #sendAgain(): void {
    this.#isOnUsed = false;
    this.#drop();
    this.#context.dial(this);
  }

  /** Call when the response is whole. The connection stays this request's until the command has its body too. */
  #release(): void {
    const connection = this.#connection;
    if (connection === null || !this.#isBodyWhole) return;
    this.#connection = null;
    const isKept = this.#isRepeatable || this.#idle !== this.#context.idle;
    if (isKept && this.#isReusable) this.#idle.add(connection);
    else connection.closeSoon();
  }

  /** A write that has arrived whole still goes to the command, as it does to a loaded app. */
  #onClientLeft(): void {
    this.#hasClientLeft = true;
    if (this.#isRepeatable || !this.#isBodyWhole) this.#drop();
    else if (this.#sends > 0) this.#leave();
  }

  #leave(): void {
    this.#connection?.closeSoon();
    this.#connection = null;
  }

  /** Ends the command's side, and lets the rest of the request's body go. */
  #drop(): void {
    this.#context.forget(this);
    this.#connection?.close();
    this.#connection = null;
    if (!this.#hasBody) return;
    this.#waiting = null;
    this.#req.resume();
  }

  /** A closed connection leaves it to the balancer whether the request runs again, unless it has had its retry here. */
  #break(): void {
    const isSpent = this.#sends > 1 && this.#head === null;
    this.#context.afterBreak(() => (isSpent ? this.#context.failRequest(this.#req) : this.#res.destroy()));
  }

  #refuse(fault: string): void {
    process.stdout.write(`limpet: the command's response is not valid HTTP/1.1: ${fault}\n`);
    this.#drop();
    this.#res.destroy();
  }
}
