interface BufferedBody {
  bytes: number;
  readonly giveUp: () => void;
}

/** One body's share of the limit. */
export interface BufferReservation {
  take(bytes: number): void;
  leave(): void;
}

/**
 * Limits the total memory of request bodies that are being buffered. Each may take 64 KiB, and one HTTP/2 connection may have a hundred. At
 * the limit the oldest body is evicted, because it is the slowest.
 */
export class BodyBufferLimit {
  readonly #bytesMax: number;
  /** Oldest first. */
  readonly #tenants = new Set<BufferedBody>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** `giveUp` is called at most once, after the body has been evicted. */
  enter(giveUp: () => void): BufferReservation {
    const body: BufferedBody = { bytes: 0, giveUp };
    this.#tenants.add(body);
    return {
      take: (bytes) => {
        body.bytes += bytes;
        this.#bytes += bytes;
        this.#makeRoom();
      },
      leave: () => this.#leave(body),
    };
  }

  #makeRoom(): void {
    for (const body of this.#tenants) {
      if (this.#bytes <= this.#bytesMax) return;
      this.#leave(body);
      body.giveUp();
    }
  }

  #leave(body: BufferedBody): void {
    if (this.#tenants.delete(body)) this.#bytes -= body.bytes;
  }
}
