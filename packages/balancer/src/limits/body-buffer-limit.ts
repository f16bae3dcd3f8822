/** A body that is being read. */
interface BufferedBody {
  bytes: number;
  readonly giveUp: () => void;
}

/** What one body has of the room. */
export interface BufferReservation {
  take(bytes: number): void;
  leave(): void;
}

/**
 * The memory for bodies that are being read, of all clients together (0088). Each may have 64 KiB on its way for as long as it is not
 * too slow, and a connection of HTTP/2 a hundred of them. When there is no more room, the body that began first is given up:
 * others have come and gone meanwhile.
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

  /** `giveUp`: called at most once, when the body has to go. It has left by then. */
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
