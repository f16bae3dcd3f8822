/** Limits of a session's request log. They are equal in a whole cluster, so that every worker rebuilds the same session from the log. */
export interface RequestLogBounds {
  /** Requests that a session's log remembers; the oldest go first. A retry of one that has gone is taken for a new request. */
  readonly logEntriesMax: number;
  /**
   * Bytes of undelivered answers in a session's log; above it the oldest lose their answers, not their ids: a retry is then
   * told `executed`.
   */
  readonly logAnswerBytesMax: number;
}

export const bounds: RequestLogBounds = {
  logEntriesMax: 2_000,
  // Room for four of the largest.
  logAnswerBytesMax: 256 * 1024,
};
