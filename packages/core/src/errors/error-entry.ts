export interface ErrorEntry {
  /** The cause: `operator` (command line, configuration, machine), `app`, `client` (the HTTP peer) or the state of the `cluster`. */
  readonly fault: 'operator' | 'app' | 'client' | 'cluster';
  readonly retryable: boolean;
  /** Null for errors that are never sent as an HTTP response. */
  readonly status: number | null;
  /** What happened, to what, with which value, and what to do. */
  readonly text: string;
}
