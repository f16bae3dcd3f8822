/** What is known of an error. */
export interface ErrorEntry {
  /** `operator`: command line, configuration, machine. `app`: the program that Limpet runs. `client`: the far end of an HTTP connection. `cluster`: a state of the cluster. */
  readonly fault: 'operator' | 'app' | 'client' | 'cluster';
  readonly retryable: boolean;
  /** HTTP status where it is the answer to a request, else null. */
  readonly status: number | null;
  /** What happened, to what, with which value, and what to do. */
  readonly text: string;
}
