import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  type BodyChunk,
  ByteRange,
  breakOff,
  type ExchangeController,
  exceptions,
  lender,
  type ResponseHandler,
  type ResponseHead,
  Upload,
} from '@limpet/balancer/client';
import { isSafe, type SetEntry } from '@limpet/core';
import type { CommandPools } from './command-pools.ts';
import { formatInterim, outgoingRequestOf, responseLines } from './heads.ts';

/** A request that waits for a connection to the command. */
export interface UnsentRequest extends SetEntry {
  /** The command listens at this address. */
  connect(host: string): void;
  /** It will get no connection. `mayRetry`: another attempt may find one. */
  giveUp(mayRetry: boolean): void;
}

/** What an exchange needs of its relay. */
export interface ExchangeContext {
  readonly port: number;
  poolsAt(host: string): CommandPools;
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

/** So much of a body may wait for its receiver. */
const waitingBytesMax = 256 * 1024;
/** A body up to this size that arrives with its head becomes a string, which Node sends in one write with the head. */
const smallBytesMax = 16 * 1024;
const noBytes = Buffer.alloc(0);
const notNeeded = new Error('the response is not needed');
const ignore = (): void => {};

/**
 * One request on its way to the command, and its response on the way back. Both bodies stream, each until its own end.
 *
 * The command may close an idle connection at any moment, and nothing then tells whether it has read a request. So only a request that may
 * run twice is sent over a used connection, and over a new one if that breaks. That is its one retry, so the balancer's own retry gets a new
 * connection at once.
 */
export class Exchange implements ResponseHandler, UnsentRequest {
  at = 0;
  readonly #context: ExchangeContext;
  readonly #req: IncomingMessage;
  readonly #res: ServerResponse;
  #body: Buffer | Upload = noBytes;
  #isRepeatable = false;
  /** Null while it has no connection. */
  #controller: ExchangeController | null = null;
  /** How often the command may have got it. */
  #sends = 0;
  #head: ResponseHead | null = null;
  /** It was sent over a used connection, from which no response has come yet. */
  #maySendAgain = false;
  #isHeadHeld = false;
  #smallBody = '';
  #isPaused = false;
  #hasClientLeft = false;
  /** The response is whole, or is not needed. */
  #isOver = false;

  constructor(context: ExchangeContext, req: IncomingMessage, res: ServerResponse) {
    this.#context = context;
    this.#req = req;
    this.#res = res;
  }

  begin(): void {
    const { headers, method = '' } = this.#req;
    const length = headers['transfer-encoding'] === undefined ? Number(headers['content-length'] ?? 0) : null;
    this.#isRepeatable = length === 0 && isSafe(method);
    this.#res.on('close', () => this.#isOver || this.#onClientLeft());
    if (length === 0) this.#context.dial(this);
    // By then Node has parsed the part of the body that came with the head.
    else process.nextTick(() => this.#beginWithBody(length));
  }

  #beginWithBody(length: number | null): void {
    const req = this.#req;
    if (req.readableLength === length) {
      this.#body = req.read(length);
      req.resume();
    } else this.#body = uploadOf(req, length);
    this.#context.dial(this);
  }

  connect(host: string): void {
    const needsNewConnection = this.#isRepeatable && (this.#sends > 0 || this.#context.isRetry(this.#req));
    const pool = this.#context.poolsAt(host).poolFor(this.#req, this.#isRepeatable);
    pool.send(outgoingRequestOf(this.#req, this.#body, needsNewConnection, this));
  }

  giveUp(mayRetry: boolean): void {
    this.#drop();
    if (this.#sends > 0) this.#break();
    else if (!this.#hasClientLeft) this.#context.giveBack(this.#req, mayRetry);
  }

  started(controller: ExchangeController): void {
    this.#context.forget(this);
    this.#controller = controller;
    if (this.#isOver) {
      this.#drop();
      return;
    }
    this.#sends += 1;
    this.#maySendAgain = this.#isRepeatable && controller.isReused === true;
    if (this.#hasClientLeft) this.#hangUp();
  }

  head(head: ResponseHead): void {
    // A 408 is how some servers close an idle connection.
    this.#maySendAgain &&= head.status === 408;
    if (this.#maySendAgain) this.#controller?.abort(notNeeded);
    else if (this.#hasClientLeft) this.#discardResponse();
    else if (head.fault !== null) this.#refuse(head.fault);
    else if (head.isFinal) this.#beginResponse(head);
    else this.#res.socket?.write(formatInterim(head), 'latin1');
  }

  #beginResponse(head: ResponseHead): void {
    this.#head = head;
    this.#res.writeHead(head.status, head.statusText, responseLines(head, this.#req, this.#context.port));
    // Node holds a head back until the body begins, which may take long.
    this.#isHeadHeld = true;
    process.nextTick(() => this.#isHeadHeld && !this.#isOver && this.data(noBytes));
  }

  data(chunk: BodyChunk): void {
    if (this.#hasClientLeft) {
      this.#discardResponse();
      return;
    }
    this.#isHeadHeld = false;
    if (!(chunk instanceof ByteRange)) this.#res.write(chunk);
    else if (chunk.length === this.#head?.bytes && chunk.length <= smallBytesMax) this.#smallBody = chunk.text;
    else lender.writeResponse(this.#res, chunk.borrow());
    if (this.#res.writableLength <= waitingBytesMax || this.#isPaused) return;
    this.#isPaused = true;
    this.#controller?.pause();
    this.#res.once('drain', () => {
      this.#isPaused = false;
      this.#controller?.resume();
    });
  }

  end(trailers: readonly string[] = []): void {
    if (this.#head === null) return;
    const lines = trailers.length === 0 ? trailers : this.#head.forwardedTrailers(trailers);
    if (lines.length > 0)
      this.#res.addTrailers(
        lines.flatMap((name, at) => (at % 2 === 0 ? [[name, lines[at + 1] ?? ''] as [string, string]] : [])),
      );
    this.#head.source?.release();
    this.#isOver = true;
    this.#res.end(this.#smallBody, 'latin1');
  }

  failed(error: NodeJS.ErrnoException): void {
    const wasSent = this.#controller !== null;
    this.#controller = null;
    if (this.#isOver) return;
    if (!wasSent) this.#context.dial(this, error);
    else if (this.#maySendAgain) this.#context.dial(this);
    else if (error.code === 'LIMPET_NO_ANSWER') this.#refuse(error.message);
    else if (!this.#hasClientLeft) this.#break();
  }

  threw(error: unknown): void {
    exceptions.publish(error);
    this.#drop();
    this.#res.destroy();
  }

  /** A write that has arrived whole still goes to the command, as it does to a loaded app. */
  #onClientLeft(): void {
    this.#hasClientLeft = true;
    // No 'drain' will come any more, so a paused response would block the command for ever.
    this.#controller?.resume();
    if (this.#isRepeatable || !this.#req.complete) this.#drop();
    else if (this.#controller !== null) this.#hangUp();
  }

  /** Half-closes the connection behind the request, whose last bytes are written later in this turn. */
  #hangUp(): void {
    if (isStreaming(this.#body)) this.#body.once('end', () => this.#hangUp());
    else setImmediate(() => this.#controller?.hangUp());
  }

  /** The command may respond first and read afterwards. */
  #discardResponse(): void {
    if (!isStreaming(this.#body)) this.#drop();
  }

  /** Ends the command's side, and lets the rest of the request's body go. */
  #drop(): void {
    this.#isOver = true;
    this.#context.forget(this);
    this.#controller?.abort(notNeeded);
    if (this.#body instanceof Upload) this.#body.destroy();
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

const isStreaming = (body: Buffer | Upload): body is Upload => body instanceof Upload && !body.readableEnded;

/** A class, because V8 keeps the getter of an object literal, and so its request, until a full garbage collection. */
class RequestSource {
  readonly stream: IncomingMessage;
  bytesRead = 0;

  constructor(stream: IncomingMessage) {
    this.stream = stream;
  }

  get isWhole(): boolean {
    return this.stream.complete;
  }
}

/** Streams the body of `req`. What the command does not take of it is discarded. `length`: null for chunks. */
function uploadOf(req: IncomingMessage, length: number | null): Upload {
  const source = new RequestSource(req);
  const upload = new Upload({ kind: 'long', prefix: noBytes, source, length, bytesMax: Infinity }, ignore, ignore);
  // The command sees a cut body as cut. After its response only the socket tells of that, and the command may wait for the rest.
  const { socket } = req;
  const onClose = (): unknown => req.complete || breakOff(upload);
  socket.once('close', onClose);
  req.once('end', () => socket.off('close', onClose));
  upload.on('error', ignore).once('close', () => req.resume());
  upload.admit();
  // Returns nothing yet, but makes it read so far ahead while the connection is being made.
  upload.read(waitingBytesMax);
  return upload;
}
