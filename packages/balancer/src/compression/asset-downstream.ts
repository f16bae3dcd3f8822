import type { EventEmitter } from 'node:events';
import { type BodyChunk, bufferOf } from '../connection/bytes.ts';
import type { Downstream, DownstreamListener } from '../http/downstream.ts';
import type { RequestHead } from '../http/request-head.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { batchBytesMax } from '../limits/limits.ts';
import { CompressingDownstream, type HeldHead } from './compressing-downstream.ts';
import { type Asset, assetKeyOf, type Draft, KnownAssets } from './known-assets.ts';

/** Nothing has been sent, and the body so far is the start of a known file. */
type Comparison = HeldHead & { readonly asset: Asset };

const sharedAssets = new KnownAssets();

/**
 * Stands before a `CompressingDownstream`, and spares it the files that are known. The body of such a file is only compared. If all of it
 * is equal, the client gets the file's compressed bytes. Otherwise the part that was equal takes the ordinary way. Either is sent from a
 * backlog, as fast as the client reads, and so perhaps after `end` has returned.
 */
export class AssetDownstream implements Downstream, DownstreamListener {
  listener: DownstreamListener | null = null;
  readonly #next: CompressingDownstream;
  readonly #request: RequestHead;
  readonly #assets: KnownAssets;
  #comparison: Comparison | null = null;
  /** The known file that is borrowed for the comparison, and whose bytes the backlog refers to. */
  #asset: Asset | null = null;
  #draft: Draft | null = null;
  /** Bytes of the body that have been compared or added to the draft. */
  #seenBytes = 0;
  /** The upstream is paused while this has pieces. */
  #backlog: Buffer[] = [];
  /** The body has ended, and its end follows the backlog. It has a length, and so no trailers. */
  #isEnding = false;
  #onSent: (() => void) | null = null;

  constructor(client: Downstream, request: RequestHead, assets = sharedAssets) {
    this.#next = new CompressingDownstream(client, request, () => this.cut());
    this.#next.listener = this;
    this.#request = request;
    this.#assets = assets;
  }

  get status(): number {
    return this.#next.status;
  }

  get sinceMs(): number {
    return this.#next.sinceMs;
  }

  get bytes(): number {
    return this.#next.bytes;
  }

  get isGone(): boolean {
    return this.#next.isGone;
  }

  get connection(): EventEmitter | undefined {
    return this.#next.connection;
  }

  clientLeft(): void {
    if (this.#asset !== null) {
      this.#comparison = null;
      this.#next.drop();
      // A client that has only hung up is still connected, and no attempt is left that would cut its response.
      if (this.#isEnding && !this.isGone) this.#next.cut();
    }
    this.#release();
    this.listener?.clientLeft();
  }

  /** There is room again. The backlog gets it before the upstream does. */
  drained(): void {
    for (let piece = this.#backlog.shift(); piece !== undefined; piece = this.#backlog.shift()) {
      const isLast = this.#backlog.length === 0;
      // The last piece may still wait for its client when the file has been given back, and must not keep all of that alive.
      const hasRoom = this.#next.write(isLast ? Buffer.from(piece) : piece);
      if (isLast && this.#isEnding) {
        this.#finish();
        return;
      }
      if (!hasRoom) return;
    }
    this.listener?.drained?.();
  }

  interim(status: number, lines: readonly string[]): void {
    this.#next.interim(status, lines);
  }

  head(status: number, statusText: string, lines: readonly string[], isUntilClose?: boolean): void {
    this.#next.head(status, statusText, lines, isUntilClose);
  }

  relay(head: ResponseHead): void {
    const held = this.#next.negotiate(head);
    if (!this.#beginComparison(held)) this.#next.begin(held);
  }

  sendKnown(head: ResponseHead): boolean {
    const held = this.#next.negotiate(head);
    this.#asset = held.codings[0] === 'br' && head.fileKey !== null ? this.#assets.borrow(head.fileKey) : null;
    if (this.#asset === null) return false;
    this.#comparison = { ...held, asset: this.#asset };
    this.#seenBytes = this.#asset.plain.length;
    this.end();
    return true;
  }

  /** `relay` sees to that. */
  flush(): void {}

  whole(head: ResponseHead, body: readonly BodyChunk[]): void {
    const held = this.#next.negotiate(head);
    if (!this.#beginComparison(held) && this.#draft === null) this.#next.sendWhole(held, body);
    else {
      if (this.#comparison === null) this.#next.begin(held);
      for (const piece of body) this.write(bufferOf(piece));
      this.end();
    }
  }

  write(chunk: Buffer): boolean {
    return this.#write(chunk, false);
  }

  writeBorrowed(bytes: Buffer): boolean {
    return this.#write(bytes, true);
  }

  #write(chunk: Buffer, isBorrowed: boolean): boolean {
    const comparison = this.#comparison;
    const at = this.#seenBytes;
    this.#seenBytes += chunk.length;
    if (this.#draft !== null) this.#assets.fill(this.#draft, at, chunk);
    if (comparison !== null) {
      if (chunk.equals(comparison.asset.plain.subarray(at, this.#seenBytes))) return true;
      this.#assets.forget(comparison.asset);
      this.#takeOrdinaryWay(comparison, at);
    } else if (this.#backlog.length === 0)
      return isBorrowed ? this.#next.writeBorrowed(chunk) : this.#next.write(chunk);
    this.#backlog.push(isBorrowed ? Buffer.from(chunk) : chunk);
    return false;
  }

  end(trailers?: readonly string[]): void {
    const comparison = this.#comparison;
    if (comparison?.asset.plain.length === this.#seenBytes) this.#sendKnown(comparison);
    else if (comparison !== null) this.#takeOrdinaryWay(comparison, this.#seenBytes);
    this.#isEnding = this.#backlog.length > 0;
    if (!this.#isEnding) this.#finish(trailers);
    // A backlog that has begun goes on when there is room.
    else if (comparison !== null || this.#next.holdsHead) this.drained();
  }

  /** The client gets what has arrived, but no more than one piece of a backlog. */
  cut(): void {
    try {
      if (this.#comparison !== null) this.#takeOrdinaryWay(this.#comparison, this.#seenBytes);
      const [first] = this.#backlog;
      if (first !== undefined && this.#next.holdsHead) this.#next.write(first);
      this.#next.cut();
    } finally {
      this.#release();
    }
  }

  /** The request is over. Calls back once nothing more will be written to the client, which is at once unless there is a backlog. */
  close(onSent: () => void): void {
    this.#onSent = onSent;
    if (!this.#isEnding) this.#release();
  }

  /** False unless the response seems to be a known file. The body of an unknown file is collected in a draft. */
  #beginComparison({ head, codings }: HeldHead): boolean {
    const key = codings[0] === 'br' ? assetKeyOf(this.#request.path, head) : null;
    if (key === null || head.bytes === null) return false;
    this.#asset = this.#assets.borrow(key);
    if (this.#asset === null) this.#draft = this.#assets.join(key, head.bytes);
    else this.#comparison = { head, codings, asset: this.#asset };
    return this.#asset !== null;
  }

  #sendKnown({ head, asset: { compressed } }: Comparison): void {
    this.#comparison = null;
    this.#next.sendCompressedHead(head, 'br', ['Content-Length', String(compressed.length)]);
    this.#backlog = piecesOf(compressed);
  }

  #takeOrdinaryWay(comparison: Comparison, equalBytes: number): void {
    this.#comparison = null;
    this.#next.begin(comparison);
    this.#backlog = piecesOf(comparison.asset.plain.subarray(0, equalBytes));
  }

  #finish(trailers?: readonly string[]): void {
    this.#next.end(trailers);
    this.#release();
  }

  #release(): void {
    const onSent = this.#onSent;
    if (this.#asset !== null) this.#assets.giveBack(this.#asset);
    if (this.#draft !== null) this.#assets.leave(this.#draft);
    this.#asset = null;
    this.#draft = null;
    this.#backlog.length = 0;
    this.#isEnding = false;
    this.#onSent = null;
    onSent?.();
  }
}

/** Views of the bytes, each of which fits into a batch. */
const piecesOf = (bytes: Buffer): Buffer[] =>
  Array.from({ length: Math.ceil(bytes.length / batchBytesMax) }, (_, index) =>
    bytes.subarray(index * batchBytesMax, (index + 1) * batchBytesMax),
  );
