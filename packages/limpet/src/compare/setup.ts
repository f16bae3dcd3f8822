/** What a process of a contestant does. The client that makes the load is nobody's. */
export const roles = ['balancer', 'nodes', 'store', 'supervisor'] as const;
export type ProcessRole = (typeof roles)[number];

export interface RunningProcess {
  readonly role: ProcessRole;
  readonly pid: number;
}

/** A way to run the app with its sessions, started and ready. */
export interface RunningSetup {
  readonly url: string;
  /** The path under which its nodes answer what the comparison asks. */
  readonly endpoint: string;
  processes(): Promise<readonly RunningProcess[]>;
  /** Ends the node with this number, counted round, by SIGKILL. Resolves once it is back. */
  killNode(number: number): Promise<void>;
  /** Ends every process of it. */
  stop(): Promise<void>;
}

/** In the order of the report. */
export const rowNames = [
  'no session',
  'memory',
  'buddy',
  'sealed',
  'redis',
  'memcached',
  'nginx + MemoryStore',
  'nginx + connect-redis',
] as const;
export type RowName = (typeof rowNames)[number];

/** One row of the comparison. */
export interface BenchmarkSetup {
  readonly name: RowName;
  /** What it is, in a sentence. */
  readonly means: string;
  /** False: nothing is kept between two clicks. */
  readonly hasSessions: boolean;
  /** What it lacks here and how to get it; null: nothing. */
  readonly missing: string | null;
  start(): Promise<RunningSetup>;
}
