import { type BodyReadResult, type RequestBody, Upload } from './request-body.ts';

type LongBody = Extract<RequestBody, { kind: 'long' }>;

/** `full`: other requests' bodies have taken all memory that there is for them. */
export type CompletedBody = BodyReadResult | { readonly kind: 'full' };

/** The memory for all such bodies in one balancer. */
export const chunkedBodiesBytesMax = 256 * 1024 * 1024;

const ignore = (): void => {};

/**
 * Reads chunked bodies whole, for upstreams that take a body without a length for an empty one. They stay in memory, because a container
 * may have no folder to write to.
 */
export class ChunkedBodies {
  #bytesLeft: number;
  /** The memory that each request has taken. */
  readonly #taken = new Map<object, number>();

  /** `bytesMax`: for all bodies together. */
  constructor(bytesMax: number) {
    this.#bytesLeft = bytesMax;
  }

  /** Reads the rest of the body, and gives it with its length. Its memory counts until `release` is called for the request. */
  async complete(request: object, body: LongBody): Promise<CompletedBody> {
    const upload = new Upload(body, ignore, ignore);
    // One buffer that grows, because a list of tiny chunks would take many times their size.
    let bytes = Buffer.alloc(0);
    let length = 0;
    upload.admit();
    try {
      for await (const chunk of upload as AsyncIterable<Buffer>) {
        if (length + chunk.length > bytes.length) {
          const size = Math.min(2 * (length + chunk.length), body.bytesMax);
          if (!this.#take(request, size - bytes.length)) return { kind: 'full' };
          bytes = Buffer.concat([bytes], size);
        }
        length += chunk.copy(bytes, length);
      }
    } catch {
      return { kind: upload.isTooLarge ? 'too-large' : 'broken' };
    }
    return { kind: 'long', prefix: bytes.subarray(0, length), source: body.source, length, bytesMax: body.bytesMax };
  }

  release(request: object): void {
    this.#bytesLeft += this.#taken.get(request) ?? 0;
    this.#taken.delete(request);
  }

  #take(request: object, bytes: number): boolean {
    if (bytes > this.#bytesLeft) return false;
    this.#bytesLeft -= bytes;
    this.#taken.set(request, bytes + (this.#taken.get(request) ?? 0));
    return true;
  }
}
