import { Readable } from 'node:stream';
import type { BodyBufferLimit } from '../limits/body-buffer-limit.ts';
import { replayBytesMax } from '../limits/limits.ts';
import type { Framing } from './request-head.ts';

/** A request's body with the client. */
export interface BodySource {
  readonly stream: Readable;
  /** At the end of the stream: the client has sent all of it. Node's HTTP/2 streams end in the same way when they are reset. */
  readonly isWhole: boolean;
  /** How much of it has been read, counted by whoever reads it. */
  bytesRead: number;
  /** Called with the size of each piece, once it has been counted. */
  onPiece?: (bytes: number) => void;
}

const count = (source: BodySource, { length }: Buffer): void => {
  source.bytesRead += length;
  source.onPiece?.(length);
};

/** A request's body as far as it has been read. */
export type RequestBody =
  | { readonly kind: 'whole'; readonly bytes: Buffer }
  /** Too long to be sent twice, or still coming: `prefix` is at hand, the rest is with the client. */
  | {
      readonly kind: 'long';
      readonly prefix: Buffer;
      /** What has been read since, as long as all of it together can be sent again. */
      later?: Buffer[];
      readonly source: BodySource;
      readonly length: number | null;
      /** What it may be at the most. */
      readonly bytesMax: number;
    };

/**
 * What came of reading a body: `too-large` for the operator's limit, `broken` when the client's request ended before it,
 * `crowded-out` when those of others needed its room.
 */
export type BodyReadResult =
  | RequestBody
  | { readonly kind: 'too-large' }
  | { readonly kind: 'broken' }
  | { readonly kind: 'crowded-out' };

export const emptyBody: RequestBody = { kind: 'whole', bytes: Buffer.alloc(0) };

/**
 * Reads a body up to what can be replayed (64 KiB). The stream of a longer one is paused there. That of one that has not arrived whole within
 * `liveMs` is paused then, or after its first bytes. `limit`: bytes that a body may have; 0: any number.
 */
export function readBody(
  source: BodySource,
  framing: Framing,
  limit: number,
  room: BodyBufferLimit,
  liveMs = Number.POSITIVE_INFINITY,
): Promise<BodyReadResult> {
  const { stream } = source;
  const bytesMax = limit === 0 ? Number.POSITIVE_INFINITY : limit;
  if (framing.kind === 'none') {
    // A 'none' with bytes after it is the next request; the parser sees to that.
    stream.resume();
    return Promise.resolve(emptyBody);
  }
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    let isLive = false;
    const timer = Number.isFinite(liveMs) ? setTimeout(() => takeLive(), liveMs) : undefined;
    const finish = (reading: BodyReadResult) => {
      clearTimeout(timer);
      share.leave();
      stream.off('data', onData).off('end', onEnd).off('close', onClose).off('error', onClose);
      // A late parse error may still come and must not be uncaught.
      stream.on('error', () => {});
      resolve(reading);
    };
    const onData = (chunk: Buffer) => {
      chunks.push(chunk);
      bytes += chunk.length;
      count(source, chunk);
      if (bytes > bytesMax) {
        stream.pause();
        finish({ kind: 'too-large' });
      } else if (bytes > replayBytesMax || isLive) leaveRest();
      else share.take(chunk.length);
    };
    const leaveRest = () => {
      stream.pause();
      const length = framing.kind === 'length' ? framing.bytes : null;
      // All of it is here, and only its end has not been told.
      if (bytes === length && bytes <= replayBytesMax) stream.resume();
      else finish({ kind: 'long', prefix: Buffer.concat(chunks), source, length, bytesMax });
    };
    const takeLive = () => {
      isLive = true;
      if (bytes > 0) leaveRest();
    };
    const onEnd = () => finish(source.isWhole ? { kind: 'whole', bytes: Buffer.concat(chunks) } : { kind: 'broken' });
    const onClose = () => finish({ kind: 'broken' });
    const share = room.enter(() => finish({ kind: 'crowded-out' }));
    stream.on('data', onData).on('end', onEnd).on('close', onClose).on('error', onClose);
    // Reset before anyone listened.
    if (stream.closed) onClose();
  });
}

/**
 * The body of one attempt at a long request: what is at hand at once, the rest of the client's once `admit` is called,
 * no faster than the worker takes it. Destroying it leaves the request as it is, so that another attempt can be made
 * while all that has been read is kept: 64 KiB.
 */
export class Upload extends Readable {
  readonly #body: Extract<RequestBody, { kind: 'long' }>;
  readonly #source: BodySource;
  /** At hand, and still to be sent. */
  readonly #pieces: Buffer[];
  /** What has been read of the client so far. */
  #bytesRead: number;
  #isAdmitted = false;
  #isWanted = false;
  #isFlowing = false;
  /** How much more the client may send. */
  #bytesLeft: number;
  /** Has sent more than that: the upload broke off. */
  isTooLarge = false;
  readonly #onProgress: () => void;
  readonly #onUnkept: () => void;

  /** `onUnkept`: called when more has been read than is kept, so that the body cannot be sent again. */
  constructor(body: Extract<RequestBody, { kind: 'long' }>, onProgress: () => void, onUnkept: () => void) {
    super();
    this.#body = body;
    this.#source = body.source;
    this.#pieces = [body.prefix, ...(body.later ?? [])];
    this.#bytesRead = this.#pieces.reduce((bytes, { length }) => bytes + length, 0);
    this.#bytesLeft = body.bytesMax - this.#bytesRead;
    this.#onProgress = onProgress;
    this.#onUnkept = onUnkept;
  }

  /** The worker runs the request: the rest may come. */
  admit(): void {
    this.#isAdmitted = true;
    if (this.#isWanted) this.#flow();
  }

  override _read(): void {
    this.#onProgress();
    const piece = this.#pieces.shift();
    if (piece !== undefined) {
      this.push(piece);
      return;
    }
    this.#isWanted = true;
    if (this.#isAdmitted) this.#flow();
  }

  override _destroy(error: Error | null, callback: (error?: Error | null) => void): void {
    const { stream } = this.#source;
    stream.off('data', this.#onData).off('end', this.#onEnd).off('close', this.#onClose);
    // Someone else may want the rest: an answer that came early, or nobody.
    if (this.#isFlowing) stream.pause();
    callback(error);
  }

  #flow(): void {
    const { stream } = this.#source;
    if (!this.#isFlowing) {
      this.#isFlowing = true;
      stream.on('data', this.#onData).on('end', this.#onEnd).on('close', this.#onClose);
      if (stream.readableEnded) this.#onEnd();
      else if (stream.destroyed) this.#breakOff();
    }
    stream.resume();
  }

  readonly #onData = (chunk: Buffer): void => {
    this.#onProgress();
    count(this.#source, chunk);
    this.#keep(chunk);
    this.#bytesLeft -= chunk.length;
    if (this.#bytesLeft < 0) {
      this.isTooLarge = true;
      this.destroy(new Error('the body is larger than it may be'));
    } else if (!this.push(chunk)) this.#source.stream.pause();
  };

  #keep(chunk: Buffer): void {
    this.#bytesRead += chunk.length;
    if (this.#bytesRead <= replayBytesMax) {
      this.#body.later ??= [];
      this.#body.later.push(chunk);
      return;
    }
    delete this.#body.later;
    this.#onUnkept();
  }

  readonly #onEnd = (): void => {
    if (this.#source.isWhole) this.push(null);
    else this.#breakOff();
  };

  readonly #onClose = (): void => {
    if (!this.#source.stream.readableEnded) this.#breakOff();
  };

  #breakOff(): void {
    this.destroy(new Error('the client ended its request early'));
  }
}
