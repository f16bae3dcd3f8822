/** Usage is reported by these roles. The load generator is not counted. */
export const roles = ['balancer', 'nodes', 'store', 'supervisor'] as const;
export type ProcessRole = (typeof roles)[number];

export interface RunningProcess {
  readonly role: ProcessRole;
  readonly pid: number;
}

/** A way to run the app with its sessions, started and ready. */
export interface RunningSetup {
  readonly url: string;
  /** Path of the test endpoint on the nodes. */
  readonly endpoint: string;
  processes(): Promise<readonly RunningProcess[]>;
  /** Sends SIGKILL to the node with this number, modulo the number of nodes. Resolves once it is back. */
  killNode(number: number): Promise<void>;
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
  /** Description for the report. */
  readonly means: string;
  readonly hasSessions: boolean;
  /** The requirement that is missing and how to get it, or null. */
  readonly missing: string | null;
  start(): Promise<RunningSetup>;
}

export interface BaselineNodePlan {
  readonly socket: string;
  readonly endpoint: string;
  readonly name: string;
  /** Redis URL, or null for the MemoryStore. */
  readonly redis: string | null;
  /** Libraries are resolved relative to this file path, which need not exist. */
  readonly libraries: string;
}

export const planVariable = 'LIMPET_COMPARE_NODE';
