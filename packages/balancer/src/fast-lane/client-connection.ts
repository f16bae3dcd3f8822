import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { addressOf } from '../addresses.ts';
import { Patience } from '../cluster.ts';
import type { BalancerContext } from '../context.ts';
import { farewell } from '../farewell.ts';
import { outlast } from '../half-closed.ts';
import { asksHealth } from '../health.ts';
import { liveBodyMs, readAheadBytes } from '../limits.ts';
import { breakOff } from '../refusal.ts';
import { RequestContext } from '../request-context.ts';
import { buildRequestHead, type RawHead, type RequestHead } from '../request-head.ts';
import { untilRouted } from '../route-request.ts';
import type { RouteSummary } from '../traffic.ts';
import { asksTravel } from '../travel-link.ts';
import { AnswerWriter } from './answer-writer.ts';
import { type PlainHead, type PlainRequest, readRequest } from './request-reader.ts';

/** A request may come in so many pieces. Whoever needs more is slow, or plays: the careful lane has the clocks for that. */
const piecesMax = 8;
/** What has come of a request that is not whole is held here up to this size. The careful lane has a common bound for all of it. */
const partialBytesMax = 16 * 1024;

/** What a connection asks of its lane. */
export interface LaneOfConnection {
  readonly context: BalancerContext & { readonly answers: { begin(): () => void } };
  /** New requests are served here. */
  readonly isOpen: boolean;
  /** A request has come. */
  request(): void;
  /** The careful lane takes over, from a request's first byte on. */
  handOver(connection: ClientConnection, socket: Socket): void;
  forget(connection: ClientConnection): void;
}

/** A client in the fast lane: reads plain requests, one after the other, and gives the rest to the careful lane. */
export class ClientConnection {
  readonly #lane: LaneOfConnection;
  readonly #socket: Socket;
  #pieces: Buffer[] = [];
  #bytes = 0;
  /** Pieces that the request being read has come in. */
  #count = 0;
  /** How many bytes there must be before it is worth reading again. */
  #wanted = 1;
  #answer: AnswerWriter | null = null;
  #hasEnded = false;
  #isLeaving = false;
  /** Runs while a body is awaited whose head is here. */
  #bodyTimer: NodeJS.Timeout | null = null;
  /** When it came to rest, or began to wait for the rest of a request, on the monotonic clock. */
  sinceMs = performance.now();

  constructor(lane: LaneOfConnection, socket: Socket) {
    this.#lane = lane;
    this.#socket = socket;
    socket.on('data', this.#onData).on('end', this.#onEnd).on('close', this.#onClose);
    socket.on('error', this.#onError).on('drain', this.#onDrain);
  }

  get socket(): Socket {
    return this.#socket;
  }

  /** A request is being answered, or its answer is still to be taken by its client. */
  get isBusy(): boolean {
    return this.#answer !== null || this.#socket.writableLength > 0;
  }

  /** Part of a request has come. */
  get isMidway(): boolean {
    return this.#answer === null && this.#bytes > 0;
  }

  handOver(): void {
    const socket = this.#socket;
    this.#detach();
    const bytes = this.#takeBytes();
    if (bytes.length > 0) socket.unshift(bytes);
    this.#lane.handOver(this, socket);
    socket.resume();
  }

  #detach(): void {
    this.#stopBodyTimer();
    this.#socket.off('data', this.#onData).off('end', this.#onEnd).off('close', this.#onClose);
    this.#socket.off('error', this.#onError).off('drain', this.#onDrain);
  }

  readonly #onData = (piece: Buffer): void => {
    this.#pieces.push(piece);
    this.#bytes += piece.length;
    this.#count += 1;
    if (this.#answer === null) this.#read();
    // A client that sends ahead waits where that costs nothing here.
    else if (this.#bytes > readAheadBytes) this.#socket.pause();
  };

  readonly #onEnd = (): void => {
    this.#hasEnded = true;
    const answer = this.#answer;
    if (answer !== null) {
      answer.isLast = true;
      outlast(this.#socket);
    } else if (this.#bytes > 0) breakOff(this.#socket, 'LIMPET_BAD_REQUEST');
    else this.#socket.end();
  };

  #stopBodyTimer(): void {
    if (this.#bodyTimer !== null) clearTimeout(this.#bodyTimer);
    this.#bodyTimer = null;
  }

  readonly #onClose = (): void => {
    this.#stopBodyTimer();
    this.#lane.forget(this);
    const answer = this.#answer;
    if (answer === null || answer.isWritten) return;
    answer.isGone = true;
    answer.onGone?.();
  };

  /** 'close' follows, and tells. */
  readonly #onError = (): void => {};

  readonly #onDrain = (): void => {
    const answer = this.#answer;
    if (answer === null) return;
    if (answer.isWritten) this.#next(answer);
    else answer.onDrain?.();
  };

  #takeBytes(): Buffer {
    const [first] = this.#pieces;
    const bytes = this.#pieces.length === 1 && first !== undefined ? first : Buffer.concat(this.#pieces);
    this.#pieces = [];
    this.#bytes = 0;
    return bytes;
  }

  #read(): void {
    const isTooMuch = this.#count >= piecesMax || this.#bytes > partialBytesMax;
    if (this.#bytes < this.#wanted && !isTooMuch) return;
    const bytes = this.#takeBytes();
    const reading = readRequest(bytes);
    if (reading.kind === 'request') {
      this.#stopBodyTimer();
      this.#keep(bytes.subarray(reading.bytes));
      const head = this.#lane.isOpen ? this.#headOf(reading) : null;
      if (head !== null) {
        this.#serve(reading, head);
        return;
      }
    }
    this.#keep(bytes);
    // What is to be refused is refused before its body is here.
    const isHopeless = reading.kind === 'more' && reading.head !== null && this.#headOf(reading.head) === null;
    if (reading.kind !== 'more' || isTooMuch || isHopeless) {
      this.handOver();
      return;
    }
    if (this.#count === 1) this.sinceMs = performance.now();
    // A body that takes its time is sent on as it comes, which is the careful lane's affair.
    if (reading.head !== null) this.#bodyTimer ??= setTimeout(() => this.handOver(), liveBodyMs);
    this.#wanted = reading.bytes;
  }

  #keep(bytes: Buffer): void {
    this.#pieces = bytes.length === 0 ? [] : [bytes];
    this.#bytes = bytes.length;
    this.#wanted = 1;
  }

  /** The head as it goes to a worker; null: something else is to be said of it, and that is the careful lane's. */
  #headOf({ method, target, rawHeaders, length }: PlainHead): RequestHead | null {
    const { settings } = this.#lane.context.cluster;
    if (settings === null) return null;
    const socket = this.#socket;
    // In the order of `rawHeadOf`: V8 then takes both lanes' for one kind of object.
    const raw: RawHead = {
      method,
      url: target,
      httpVersion: '1.1',
      rawHeaders,
      body: 'by-fields',
      address: addressOf(socket),
      port: socket.remotePort,
      isSecure: socket instanceof TLSSocket,
    };
    const head = buildRequestHead(raw, settings);
    if (head.kind !== 'head' || asksHealth(head.path, settings.healthPath) || asksTravel(head.path)) return null;
    const { bodyBytes } = settings.clientLimits;
    return bodyBytes > 0 && length > bodyBytes ? null : head;
  }

  #serve(request: PlainRequest, head: RequestHead): void {
    const beganMs = performance.now();
    const { context } = this.#lane;
    const { settings } = context.cluster;
    if (settings === null) return;
    const { keepAliveMs, deadlineMs } = settings;
    const answer = new AnswerWriter(this.#socket, { method: request.method, isLast: request.isLast }, keepAliveMs);
    this.#answer = answer;
    this.#count = 0;
    const done = context.answers.begin();
    this.#lane.request();
    const routed = new RequestContext(
      settings,
      head,
      { kind: 'whole', bytes: request.body },
      answer,
      new Patience(context.cluster, deadlineMs),
    );
    void untilRouted(context, routed).then((way) => {
      answer.whenTaken(done);
      this.#note(request, answer, way, beganMs);
      this.#next(answer);
    });
  }

  #note({ method, target, rawHeaders }: PlainRequest, answer: AnswerWriter, way: RouteSummary, beganMs: number): void {
    const { traffic, accessLog } = this.#lane.context;
    traffic.note('fast', answer, way, beganMs);
    if (!accessLog.wants(answer.status)) return;
    const asked = { method, url: target, httpVersion: '1.1', address: addressOf(this.#socket), rawHeaders };
    accessLog.write(asked, 'fast', answer, way, performance.now() - beganMs);
  }

  /** The answer is over. What the client has sent meanwhile is read once it has taken most of it. */
  #next(answer: AnswerWriter): void {
    const socket = this.#socket;
    if (!answer.isWritten) answer.cut();
    if (socket.destroyed) return;
    if (answer.isLast || this.#hasEnded) {
      // Not before: a client may take its time for a large answer, and is only then given a moment to close.
      if (!this.#isLeaving) answer.whenTaken(() => this.#leave());
      this.#isLeaving = true;
      return;
    }
    if (socket.writableNeedDrain) return;
    this.#answer = null;
    this.sinceMs = performance.now();
    if (socket.isPaused()) socket.resume();
    if (this.#bytes > 0) this.#read();
  }

  #leave(): void {
    this.#detach();
    this.#lane.forget(this);
    farewell(this.#socket);
  }
}
