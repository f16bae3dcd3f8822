import type { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { type RequestId, unreachable } from '@limpet/core';
import {
  type Participant,
  type SessionRefusal,
  type Verdict,
  type WorkerRequestContext,
  warnFailed,
} from '@limpet/session';
import {
  injectLines,
  isInterim,
  isSwitching,
  joinChunks,
  limpetResponse,
  markPrivate,
  type WriteChunk,
} from '../http/response-head.ts';
import { Deadlines } from './deadlines.ts';
import { decideRelease } from './release-rule.ts';

/** Larger answers are not kept for a retry (P2). */
const responseBytesMax = 64 * 1024;

/** How long a connection that has been answered may still bring the rest of its request. */
const unreadMs = 1_000;

/** Of all answers that wait in this process. */
const deadlines = new Deadlines();

type WriteCallback = (error?: Error | null) => void;

/** What Node knows of the framing of an answer; null, or missing: it does not say. */
type FramedResponse = ServerResponse & {
  readonly _contentLength?: number | null;
  readonly _hasBody?: boolean;
  readonly _header?: string | null;
};
/** Without what is being written: `bytesWritten` counts that already. */
type CountingSocket = Socket & { readonly _bytesDispatched?: number };

/** One request on a connection, and how far its answer has come. */
export interface GatedExchange {
  readonly context: WorkerRequestContext;
  /** Null for an upgrade: its answer is written by hand. */
  readonly response: ServerResponse | null;
  /** The lines for the head, asked when it leaves: the view may have changed since the request came. */
  readonly lines: () => string;
  /** The Set-Cookie line among them, or nothing. */
  readonly cookieLine?: () => string;
  /** Milliseconds that Limpet may hold each piece once the head is out. */
  readonly pieceWaitMs: number;
  readonly upgrade?: UpgradeObserver | undefined;
}

/** Told about the response to an upgrade, which has no ServerResponse. */
export interface UpgradeObserver {
  /** Its first bytes are about to be written. */
  readonly upgraded: (head: Buffer) => void;
  /** They have been written. */
  readonly headPassed: () => void;
}

/**
 * The release gate of one connection from a balancer (P4): no byte of a response leaves before everything its request
 * has touched is committed. With the session log that is a synchronous step; a response waits only for a repository, or for the new home of a
 * session that has moved. It overrides `_write` and `_writev` of the accepted socket, below
 * ServerResponse, so that `headersSent`, back-pressure, `pipe` and `finish` are Node's own: a held write is a write whose
 * callback has not been called. The balancer never pipelines, so one socket has one response at a time.
 */
export class Gate {
  readonly #socket: Socket;
  #exchange: GatedExchange | null = null;
  #headOut = false;
  /** Any byte of the final response has left. */
  #released = false;
  /** Limpet has answered instead: whatever the app still writes goes nowhere. */
  #cut = false;
  #rest: Buffer | null = null;
  /** What the connection had carried before the head of this answer, with the lines that are put into that. */
  #bytesBefore = 0;
  /** How much longer the head is than the app has written it: other lines for caches may stand in it. */
  #headGrowth = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
    socket._write = (chunk, encoding, done) => this.#take([{ chunk, encoding }], done);
    // Node ends a response with an empty piece. Without it most responses are one string, which is cheaper to write than a list.
    socket._writev = (pieces, done) => this.#take(pieces.filter(hasBytes), done);
  }

  /** The next bytes written are the answer of this request. */
  begin(exchange: GatedExchange): void {
    this.#exchange = exchange;
    this.#headOut = false;
    this.#released = false;
    this.#rest = null;
    this.#headGrowth = 0;
  }

  /** Its answer is over; what is written now (Node's own 400) is nobody's. */
  finish(exchange: GatedExchange): void {
    if (this.#exchange === exchange) this.#exchange = null;
  }

  /**
   * Bytes that the answer has less than its Content-Length says, once the app has ended it. Node leaves the connection open then, and the
   * client waits for them.
   */
  get missingBytes(): number {
    const response = this.#exchange?.response as FramedResponse | null | undefined;
    const length = response?._contentLength ?? null;
    if (this.#cut || response?._hasBody !== true || response.chunkedEncoding || length === null) return 0;
    return Math.max(0, length - (this.#socket.bytesWritten - this.#bytesBefore - (response._header?.length ?? 0)));
  }

  /** Whether Limpet has answered in the place of the app. */
  get cut(): boolean {
    return this.#cut;
  }

  /** Ends the exchange with bytes that are not the app's, and the connection behind them. */
  respond(bytes: string | Buffer, done: WriteCallback = () => {}): void {
    this.#cut = true;
    const request = this.#exchange?.response?.req;
    this.#native([{ chunk: bytes, encoding: 'latin1' }], (error) => {
      done(error);
      this.#closeAfter(request);
    });
  }

  /**
   * The app has not caught an error of this request's session, and will hardly answer any more. Nothing that it still writes leaves; what
   * has left must look incomplete.
   */
  refuse(exchange: GatedExchange, refusal: SessionRefusal | Promise<SessionRefusal>): void {
    if (this.#exchange !== exchange) {
      // An upgraded connection speaks its own protocol: its end is all that can be said.
      if (exchange.response === null) this.#socket.destroy();
      return;
    }
    if (this.#cut || exchange.response?.writableEnded) return;
    this.#cut = true;
    const decide = (found: SessionRefusal): void => {
      const release = decideRelease(found, this.#released || this.#rest !== null);
      if (release.kind === 'respond') this.respond(limpetResponse(release.status, exchange.lines(), release.verdict));
      else if (release.kind === 'replay') this.replay(exchange, release.answer);
      else this.#socket.destroy();
    };
    if (!(refusal instanceof Promise)) {
      decide(refusal);
      return;
    }
    const due = deadlines.add(Math.max(0, exchange.context.waitLeftMs), () =>
      told({ kind: 'unknown', why: 'deadline' }),
    );
    let isTold = false;
    const told = (found: SessionRefusal): void => {
      if (isTold) return;
      isTold = true;
      deadlines.takeBack(due);
      decide(found);
    };
    refusal.then(told, (error: unknown) => told(refused(exchange.context.request, error)));
  }

  /** Closing with part of the request unread resets the connection, and the balancer might never read the answer. */
  #closeAfter(request: IncomingMessage | undefined): void {
    const close = (): void => void this.#socket.destroy();
    if (request === undefined || request.complete) {
      close();
      return;
    }
    request.once('end', close);
    request.resume();
    setTimeout(close, unreadMs).unref();
  }

  /**
   * The answer of an earlier attempt, as it was written then, with this attempt's echo. It says that the connection ends with
   * it: the balancer would send its next request into the closing.
   */
  replay(exchange: GatedExchange, response: Uint8Array, done?: WriteCallback): void {
    const stored: WriteChunk = {
      chunk: Buffer.from(response.buffer, response.byteOffset, response.length),
      encoding: 'latin1',
    };
    this.respond(joinChunks(injectLines([stored], `${exchange.lines()}connection: close\r\n`).pieces), done);
  }

  #take(pieces: readonly WriteChunk[], done: WriteCallback): void {
    const exchange = this.#exchange;
    if (this.#cut) done();
    else if (exchange === null) this.#native(pieces, done);
    else if (exchange.context.participant === null || (!this.#headOut && isInterim(pieces)))
      this.#release(exchange, pieces, done);
    // Whoever refuses an upgrade may close its connection in the same breath. Who accepts it has more to do in this one.
    else if (exchange.response === null && !isSwitching(pieces)) this.#ask(exchange, pieces, done);
    // `end()` writes first and is ended afterwards: only the next tick knows whether this is all.
    else process.nextTick(() => this.#ask(exchange, pieces, done));
  }

  /** A commit point: everything the request has touched up to here. */
  #ask(exchange: GatedExchange, written: readonly WriteChunk[], done: WriteCallback): void {
    const participant = exchange.context.participant;
    if (participant === null || this.#socket.destroyed) {
      this.#release(exchange, written, done);
      return;
    }
    const isWhole = this.#isWhole(exchange, written);
    const pieces = this.#headOut
      ? written
      : markPrivate(written, participant.cookieName, exchange.cookieLine?.() ?? '');
    if (!this.#headOut) this.#headGrowth = (pieces[0]?.chunk.length ?? 0) - (written[0]?.chunk.length ?? 0);
    const verdict = reach(participant, exchange.context.request, isWhole ? smallResponse(pieces) : null);
    if (verdict instanceof Promise) this.#await(exchange, verdict, pieces, done);
    else this.#obey(exchange, verdict, pieces, done);
  }

  #await(exchange: GatedExchange, verdict: Promise<Verdict>, pieces: readonly WriteChunk[], done: WriteCallback): void {
    const { context } = exchange;
    const isHead = !this.#headOut;
    const from = performance.now();
    let open = true;
    const decide = (found: Verdict): void => {
      if (!open) return;
      open = false;
      deadlines.takeBack(due);
      if (isHead) context.waitLeftMs -= performance.now() - from;
      this.#obey(exchange, found, pieces, done);
    };
    // The deadline is one of waiting: the app's own work does not count. Once the head is out each piece has its own.
    const waitMs = isHead ? Math.max(0, context.waitLeftMs) : exchange.pieceWaitMs;
    const due = deadlines.add(waitMs, () => decide({ kind: 'unknown', why: 'deadline' }));
    verdict.then(decide, (error: unknown) => decide(refused(context.request, error)));
  }

  #obey(exchange: GatedExchange, verdict: Verdict, pieces: readonly WriteChunk[], done: WriteCallback): void {
    if (this.#cut) {
      done();
      return;
    }
    const release = decideRelease(verdict, this.#released || this.#rest !== null);
    switch (release.kind) {
      case 'release':
        this.#release(exchange, pieces, done);
        return;
      case 'cut':
        this.#cut = true;
        this.#socket.destroy();
        done();
        return;
      case 'replay':
        this.replay(exchange, release.answer, done);
        return;
      case 'respond':
        this.respond(limpetResponse(release.status, exchange.lines(), release.verdict), done);
        return;
      default:
        unreachable(release);
    }
  }

  #release(exchange: GatedExchange, pieces: readonly WriteChunk[], done: WriteCallback): void {
    if (this.#headOut) {
      this.#native(pieces, done);
      return;
    }
    const whole = this.#rest === null ? pieces : [{ chunk: this.#rest, encoding: 'latin1' } as const, ...pieces];
    const lines = exchange.lines();
    const injected = injectLines(whole, lines);
    if (injected.head)
      this.#bytesBefore = ((this.#socket as CountingSocket)._bytesDispatched ?? 0) + lines.length + this.#headGrowth;
    this.#rest = injected.rest;
    this.#headOut = injected.head;
    this.#released = injected.head;
    const upgrade = injected.head ? exchange.upgrade : undefined;
    if (upgrade === undefined) {
      this.#native(injected.pieces, done);
      return;
    }
    this.#stepAside();
    upgrade.upgraded(joinChunks(injected.pieces));
    this.#native(injected.pieces, (error) => {
      upgrade.headPassed();
      done(error);
    });
  }

  /** Whether the response is complete, small, and nothing of it has left: a retry can be answered with it. */
  #isWhole({ response }: GatedExchange, pieces: readonly WriteChunk[]): boolean {
    if (response === null || !response.writableEnded || this.#released || this.#rest !== null) return false;
    let units = 0;
    for (const { chunk } of pieces) units += chunk.length;
    // More is queued behind these pieces when the socket counts more than they have.
    return units <= responseBytesMax && this.#socket.writableLength === units;
  }

  /** An upgraded connection speaks its own protocol: after the head nothing is held any more. */
  #stepAside(): void {
    this.#exchange = null;
    this.#socket._write = Socket.prototype._write;
    this.#socket._writev = nativeWritev;
  }

  #native(pieces: readonly WriteChunk[], done: WriteCallback): void {
    const first = pieces[0];
    if (first === undefined) {
      done();
      return;
    }
    // Node ends the process when bytes come under the encoding of a string.
    const encoding = typeof first.chunk === 'string' ? first.encoding : ('buffer' as BufferEncoding);
    if (pieces.length === 1) Socket.prototype._write.call(this.#socket, first.chunk, encoding, done);
    else nativeWritev.call(this.#socket, [...pieces], done);
  }
}

const hasBytes = ({ chunk }: WriteChunk): boolean => chunk.length > 0;

function smallResponse(pieces: readonly WriteChunk[]): Buffer | null {
  const bytes = joinChunks(pieces);
  return bytes.length > responseBytesMax ? null : bytes;
}

/** A commit that fails, instead of ending in a verdict, is a fault of the app's data: this answer is lost, the worker is not. */
function refused(request: RequestId, error: unknown): Verdict & SessionRefusal {
  warnFailed(request, error);
  return { kind: 'unknown', why: 'handed-over' };
}

function reach(participant: Participant, request: RequestId, response: Buffer | null): Verdict | Promise<Verdict> {
  try {
    return participant.reach(response);
  } catch (error) {
    return refused(request, error);
  }
}

type Writev = (this: Socket, pieces: WriteChunk[], done: WriteCallback) => void;
const nativeWritev = Socket.prototype._writev as Writev;
