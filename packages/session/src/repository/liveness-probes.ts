/** Within this a server takes a connection, in milliseconds. */
export const connectMs = 2_000;
/** A connection that says nothing for so long is made anew, in milliseconds. */
export const silentMs = 8_000;

/** Asks servers whether they are there, each one question at a time, and tells of those that stay silent. */
export class LivenessProbes {
  readonly #open = new Map<string, Promise<unknown>>();

  /**
   * The answer to `question`, or to the one before it while that has none. `late` is called for every `ms` that pass without one. A
   * socket's own clock is no help: it starts anew with everything that is sent.
   */
  ask(server: string, question: () => Promise<unknown>, ms: number, late: () => void): Promise<unknown> {
    const open = this.#open.get(server);
    if (open !== undefined) return open;
    let isOver = false;
    // What came while the loop was busy is read first.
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
