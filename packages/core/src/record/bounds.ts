/** Limits of a session's request log. They are equal in a whole cluster, so that every worker rebuilds the same session from the log. */
export interface RequestLogBounds {
  /** Requests that a session's log remembers; the oldest go first. A retry of one that has gone is taken for a new request. */
  readonly logEntriesMax: number;
  /**
   * Bytes of undelivered responses in a request log. Above it, the oldest entries lose their responses but keep their ids, so a retry gets
   * the outcome `executed`.
   */
  readonly logAnswerBytesMax: number;
}

export const bounds: RequestLogBounds = {
  logEntriesMax: 2_000,
  // Room for four responses of the maximum size.
  logAnswerBytesMax: 256 * 1024,
};
