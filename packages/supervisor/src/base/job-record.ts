import type { JobEnd } from './api-types.ts';

// What is stored of a job. Times are milliseconds since the epoch.

/** One start of a job. */
export interface JobRun {
  /** A reload may have changed that of the job since. */
  readonly line: string;
  /** Names the version, its release and its last restart of all nodes. */
  readonly code: string;
  readonly pid: number;
  readonly startTime: string | null;
  readonly startedAt: number;
  /** It has had its signal. */
  isStopping: boolean;
}

export interface JobRecord {
  name: string;
  line: string;
  /** False once a reload has removed its line. It is forgotten when its run has ended. */
  isListed: boolean;
  /** No scheduled run up to this time is due any more. */
  passedMs: number;
  /** Runs in a row that have ended by themselves within `stableMs`. */
  shortLives: number;
  lastEnd: JobEnd | null;
  run: JobRun | null;
}
