import type { JobEnd } from './api-types.ts';

// What is stored of the jobs. Times are milliseconds since the epoch. Older files lack the optional fields.

/** One start of a job. */
export interface JobRun {
  /** A reload may have changed that of the job since. */
  readonly line: string;
  /** Names the version, its release and its last restart of all nodes. */
  readonly code: string;
  readonly pid: number;
  readonly startTime: string | null;
  /** That of its `ProcessGroup`. */
  readonly mark?: string;
  readonly startedAt: number;
  /** It has had its signal. */
  isStopping: boolean;
  /** How its shell has ended, while its other processes are waited for. */
  exit?: JobEnd & { readonly wasAsked: boolean };
  /** The jobs that have got their lines since this one's was removed. Any of them may be an edit of it. */
  awaitedBy?: readonly string[];
}

export interface JobRecord {
  name: string;
  line: string;
  /** False once a reload has removed its line. It is forgotten when its run has ended. */
  isListed: boolean;
  isDrained?: boolean;
  /** No scheduled run up to this time is due any more. */
  passedMs: number;
  /** Runs in a row that have failed within `stableMs`. */
  shortLives: number;
  /** The last times at which a job without a schedule has ended unasked, since it was last stopped. */
  recentEnds?: readonly number[];
  lastEnd: JobEnd | null;
  /** A command or a stop has ended its last scheduled run. */
  wasAborted?: true | undefined;
  run: JobRun | null;
}

/** What the next supervisor needs so that it starts no job beside its running process, and repeats no scheduled run. */
export interface StoredJobs {
  jobs: readonly JobRecord[];
  /** A restart of all nodes is under way. */
  isRestarting: boolean;
  /** Counts those that have succeeded. */
  restarts: number;
  /** The first part of the mark of each run, by which a stop finds what the runs have left in the background. */
  mark?: string | undefined;
  /** The lines of drained jobs that the serving release lacks. */
  absentDrained?: readonly string[];
}

type DeepReadonly<Value> = { readonly [Key in keyof Value]: DeepReadonly<Value[Key]> };

/** Only `JobMachine` changes the records. All other code sees them as these types. */
export type ReadonlyJobs = DeepReadonly<StoredJobs>;
export type Job = DeepReadonly<JobRecord>;
