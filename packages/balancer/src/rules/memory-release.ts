/** What a balancer has used and holds at one moment. */
export interface MemoryReading {
  readonly atMs: number;
  /** The CPU time of the process so far. */
  readonly cpuMs: number;
  readonly memoryBytes: number;
  /** Its clients' connections and unfinished responses. */
  readonly open: number;
}

/** A load must have been over for a whole period, so that a short lull causes no release. */
const periodMs = 10_000;
/** A balancer is at rest while it uses less than this share of a processor. */
const restingShare = 0.05;
/** A balancer at rest may grow to this multiple of its smallest size since the last release. */
const growthMax = 1.25;
/** So many connections and responses are a crowd. The more there are, the longer a collection takes. */
const crowdMin = 500;

/**
 * Decides when a balancer gives its unused memory back, which pauses all requests. That is when half of a crowd has left, or when the
 * balancer has grown and come to rest. A steady load causes no release, and neither does a steady rest.
 */
export class MemoryReleaseRule {
  /** The reading that began the present period. */
  #first: MemoryReading | null = null;
  #periodOpen = 0;
  /** The highest count since the last release. */
  #peakOpen = 0;
  #leastBytes = Number.POSITIVE_INFINITY;

  /** After `true`, the caller releases the memory, and calls `released`. */
  isDue(now: MemoryReading): boolean {
    this.#first ??= now;
    const [first, open] = [this.#first, Math.max(this.#periodOpen, now.open)];
    this.#periodOpen = open;
    this.#peakOpen = Math.max(this.#peakOpen, open);
    this.#leastBytes = Math.min(this.#leastBytes, now.memoryBytes);
    if (now.atMs - first.atMs < periodMs) return false;
    this.#first = now;
    this.#periodOpen = now.open;
    const hasCrowdLeft = this.#peakOpen - open >= Math.max(crowdMin, open);
    const isResting = open < crowdMin && now.cpuMs - first.cpuMs < restingShare * (now.atMs - first.atMs);
    return hasCrowdLeft || (isResting && now.memoryBytes > growthMax * this.#leastBytes);
  }

  /** `memoryBytes`: what the release has left. */
  released(memoryBytes: number): void {
    this.#leastBytes = memoryBytes;
    this.#peakOpen = 0;
  }
}
