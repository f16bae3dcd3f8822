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
const sizeAtStart = 64;
/** The window holds as many requests as the worker reads in a quarter of the queue's wait, within these times. */
const spanMsMin = 75;
/** A worker that reads for this long sends its next heartbeat well before it becomes suspect. */
const spanMsMax = 300;

/**
 * Limits the requests that lie unread in a worker's sockets, where their order is the kernel's. A request counts as read when its response
 * begins, or when the worker has replied to a later ping. So long polls and slow queries leave the window at once, and only a busy event
 * loop makes requests wait.
 */
export class SendWindow {
  #size = sizeAtStart;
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

  /**
   * Fits the window to the rate at which the worker has read requests. `queuedMs`: the longest wait in the queue. It widens the window, so
   * that a worker whose turns are long for other reasons, such as a background job, still gets enough requests in each turn.
   */
  endPing(nowMs: number, queuedMs: number): void {
    const read = this.#read + (this.#pinged?.unread ?? 0);
    const tookMs = Math.max(1, nowMs - this.#pingedAtMs);
    const spanMs = clamp(queuedMs / 4, spanMsMin, spanMsMax);
    const fitting = Math.ceil((read * spanMs) / tookMs);
    // A quick reply with few requests shows a lack of requests, and no limit of the worker.
    this.#size = clamp(tookMs <= spanMs ? Math.max(this.#size, fitting) : fitting, sizeMin, sizeMax);
    this.#pinged = null;
  }
}

const clamp = (value: number, min: number, max: number): number => Math.min(max, Math.max(min, value));
