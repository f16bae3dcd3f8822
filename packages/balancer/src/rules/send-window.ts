/** The requests that were sent between two pings, and that the worker may not have read yet. */
export class Batch {
  unread = 0;
  /** Those of them on a new connection, which the worker may not have accepted yet. */
  unaccepted = 0;
}

/** Two requests let the worker begin one while the balancer replaces the other. */
const sizeMin = 2;
/** Half of the backlog of Node's servers, so that a whole window of new connections fits into it. */
export const windowSizeMax = 256;
/**
 * In an overload the window holds as many requests as the worker reads in this time, so that they are served before their clients give up.
 * A ping takes up to three turns, so a background job with turns of a third of this does not narrow the window.
 */
const spanMs = 1_000;

/**
 * Limits the requests that lie unread in a worker's sockets, where their order is the kernel's. A request counts as read when its response
 * begins, or when the worker has replied to a later ping. So long polls and slow queries leave the window at once, and only a busy event
 * loop makes requests wait.
 */
export class SendWindow {
  #size = windowSizeMax;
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

  /** Only an overload narrows the window, because a slow ping does not show whether the requests or a job have taken the time. */
  endPing(nowMs: number, isOverloaded: boolean): void {
    const read = this.#read + (this.#pinged?.unread ?? 0);
    const fitting = Math.round((read * spanMs) / Math.max(1, nowMs - this.#pingedAtMs));
    this.#size = isOverloaded ? Math.min(windowSizeMax, Math.max(sizeMin, fitting)) : windowSizeMax;
    this.#pinged = null;
  }
}
