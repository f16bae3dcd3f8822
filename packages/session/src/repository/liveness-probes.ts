/** The connect timeout. */
export const connectMs = 2_000;
/** A connection without a reply for this long is replaced. */
export const silentMs = 8_000;

/** Detects unresponsive servers, with at most one probe in flight for each. */
export class LivenessProbes {
  readonly #open = new Map<string, Promise<unknown>>();

  /**
   * Sends `question`, or joins the probe in flight. Calls `late` every `ms` until the reply. A socket timeout would not work, because every
   * write resets it.
   */
  ask(server: string, question: () => Promise<unknown>, ms: number, late: () => void): Promise<unknown> {
    const open = this.#open.get(server);
    if (open !== undefined) return open;
    let isOver = false;
    // `setImmediate` lets a reply that arrived while the event loop was blocked be read first.
    const timer = setInterval(() => setImmediate(() => isOver || late()), ms).unref();
    const answer = question().finally(() => {
      isOver = true;
      clearInterval(timer);
      this.#open.delete(server);
    });
    this.#open.set(server, answer);
    return answer;
  }
}
