/** The requests that were sent between two pings, and that the worker may not have read yet. */
export class Batch {
  unread = 0;
  /** Those of them on a new connection, which the worker may not have accepted yet. */
  unaccepted = 0;
}

/** Two requests let the worker begin one while the balancer replaces the other. */
const sizeMin = 2;
/** Half of the backlog of Node's servers, so that a whole window of new connections fits into it. */
const sizeMax = 256;
/** The window holds as many requests as the worker reads in this time. */
const spanMs = 75;
/**
 * Up to `sizeUsual` requests, it holds what the worker reads in this longer time. So a worker whose turns are long for another reason, such
 * as a background job, still gets many requests in each turn. It sends its next heartbeat well before it becomes suspect.
 */
const longSpanMs = 400;
const sizeUsual = 64;

/**
 * Limits the requests that lie unread in a worker's sockets, where their order is the kernel's. A request counts as read when its response
 * begins, or when the worker has replied to a later ping. So long polls and slow queries leave the window at once, and only a busy event
 * loop makes requests wait.
 */
export class SendWindow {
  #size = sizeUsual;
  #open = new Batch();
  /** The batch before the running ping. Null if there is no such ping. */
  #pinged: Batch | null = null;
  #pingedAtMs = 0;
  /** Requests that the worker has read since the ping began. */
  #read = 0;

  /** How many more requests may be sent. */
  get room(): number {
    return this.#size - this.#open.unread - (this.#pinged?.unread ?? 0);
  }

  get unaccepted(): number {
    return this.#open.unaccepted + (this.#pinged?.unaccepted ?? 0);
  }

  get isPinging(): boolean {
    return this.#pinged !== null;
  }

  /** A ping that begins now usually ends before the window is full. */
  get isHalfFull(): boolean {
    return 2 * this.#open.unread > this.#size;
  }

  /** Whether a ping runs, and an earlier one has shown that the worker has read the requests of this batch. */
  isBeforePing(batch: Batch): boolean {
    return this.#pinged !== null && batch !== this.#pinged && batch !== this.#open;
  }

  /** Counts a request until `leave`, or until a ping that begins later has ended. */
  enter(isOnNewConnection: boolean): Batch {
    const batch = this.#open;
    batch.unread += 1;
    if (isOnNewConnection) batch.unaccepted += 1;
    return batch;
  }

  /** The response has begun, or the request has failed. */
  leave(batch: Batch, isOnNewConnection: boolean): void {
    batch.unread -= 1;
    if (isOnNewConnection) batch.unaccepted -= 1;
    if (batch === this.#open || batch === this.#pinged) this.#read += 1;
  }

  beginPing(nowMs: number): void {
    this.#pinged = this.#open;
    this.#open = new Batch();
    this.#pingedAtMs = nowMs;
    this.#read = 0;
  }

  /** Fits the window to the rate at which the worker has read requests. */
  endPing(nowMs: number): void {
    const tookMs = Math.max(1, nowMs - this.#pingedAtMs);
    const perMs = (this.#read + (this.#pinged?.unread ?? 0)) / tookMs;
    const fitting = Math.round(Math.max(perMs * spanMs, Math.min(perMs * longSpanMs, sizeUsual)));
    // A quick reply with few requests shows a lack of requests, and no limit of the worker.
    this.#size = clamp(tookMs <= spanMs ? Math.max(this.#size, fitting) : fitting, sizeMin, sizeMax);
    this.#pinged = null;
  }
}

const clamp = (value: number, min: number, max: number): number => Math.min(max, Math.max(min, value));
