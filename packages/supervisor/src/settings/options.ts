import type {
  AccessLogSettings,
  CertificateFiles,
  ClientLimits,
  Lane,
  LogLevel,
  NodeStickiness,
  PoolPlan,
  SessionLimits,
  Store,
  StoreTrouble,
} from '@limpet/core';

/** Everything a cluster needs to know before it starts, validated by whoever calls. */
export interface ClusterOptions {
  /** Null: none is run, and there are no nodes; the balancers stand in front of the pools. */
  readonly app: AppOptions | null;
  readonly balancer: {
    /** The program of a balancer process. */
    readonly entry: URL;
  };
  readonly nodes: number;
  readonly balancers: number;
  readonly host: string;
  /** 0: any free port; the bound one is reported. */
  readonly port: number;
  readonly adminHost: string;
  /** 0: any free port; the bound one is reported. */
  readonly adminPort: number;
  /** Folder of the page on the admin port, built. */
  readonly dashboard: URL;
  readonly runDir: string;
  readonly store: Store;
  /** With a repository: what becomes of sessions while it does not answer; `fail` when absent. */
  readonly storeTrouble?: StoreTrouble;
  /** The primary of a session and its buddies: 1, 2 or 3. */
  readonly copies: number;
  readonly cookieName: string;
  readonly headerName: string | null;
  /** Request header, lower case, and cookie whose value says which version of the app a new user sees; null: none does. */
  readonly versionHeader: string | null;
  readonly versionCookie: string | null;
  /** The busiest users of a node that has too much to do are moved to others. */
  readonly rebalance: boolean;
  /** Secrets, one per line, the newest first; null: one is made and kept in the run directory. */
  readonly secretFile: string | null;
  /** Sessions are saved to the run directory at a full stop, and loaded at the next start. */
  readonly keepSessions: boolean;
  /** The directory for the session log; null or absent: shared memory, or else the run directory. */
  readonly sessionLog?: string | null;
  /** How often the session log is synced to disk, in milliseconds; 0 or absent: never. */
  readonly sessionSyncMs?: number;
  /** Addresses whose `X-Forwarded-*` are believed. */
  readonly trustProxy: readonly string[];
  /** Connections from these addresses begin with a PROXY header. */
  readonly proxyProtocol: boolean;
  /** Path on the port that tells whether requests are served; null: none. */
  readonly healthPath: string | null;
  /** Clients' connections may be idle for so many milliseconds. 75,000 is usual. */
  readonly keepAliveMs: number;
  /** TLS on the port with these; plain HTTP without any. */
  readonly tls: readonly CertificateFiles[];
  /** What the balancers let clients do. */
  readonly clientLimits: ClientLimits;
  /** Port whose plain HTTP is redirected to TLS; 0: any free one; null: none. */
  readonly redirectPort: number | null;
  /** HTTP/2 on the port, too, where TLS is. */
  readonly http2: boolean;
  /** Who reads requests in the balancers. */
  readonly lane: Lane;
  /** Milliseconds that Limpet may add to a request. */
  readonly deadlineMs: number;
  /** Sessions end after so many milliseconds without a request. */
  readonly idleMs: number;
  /** Sessions end after so many milliseconds whatever happens. */
  readonly absoluteMs: number;
  /** A worker whose loop stands for so many milliseconds is killed; 0: never. 30,000 is usual. */
  readonly hangKillMs: number;
  /** Life of an Idempotency-Key's answer in its session, in milliseconds. */
  readonly keyLifeMs: number;
  /** What sessions may take. */
  readonly sessionLimits: SessionLimits;
  /** Routes whose requests may be run again after a death, in the spelling of core/routing/replayable.ts. */
  readonly replayable: readonly string[];
  /** A worker that does not listen after so many milliseconds is killed. 60,000 is usual. */
  readonly readyTimeoutMs: number;
  /** Requests and WebSockets of a drained node have so many milliseconds to end. 30,000 is usual. */
  readonly drainMs: number;
  /** Workers and balancers without a supervisor end themselves after so many milliseconds; 0: never. */
  readonly orphanMs: number;
  /** Programs that Limpet did not start, and which requests go to them; the rest goes to the nodes. None when absent. */
  readonly pools?: readonly PoolPlan[];
  /** How users without a session of Limpet find their node. Absent: the operator has set nothing. */
  readonly nodeStickiness?: NodeStickiness;
  /** What the balancers say of themselves. */
  readonly logLevel: LogLevel;
  /** How the balancers write down requests; null: they do not. */
  readonly accessLog: Omit<AccessLogSettings, 'file'> | null;
  /** Where the workers put a failure drill's operations; null: nowhere, as ever but in a drill. */
  readonly drillEndpoint: string | null;
  /** What whoever starts the cluster does besides, by the names of its options: a change of it is told like any other. */
  readonly besides?: Readonly<Record<string, unknown>>;
}

/** The program that the workers run. */
export interface AppOptions {
  readonly file: string;
  readonly args: readonly string[];
  readonly nodeArgs: readonly string[];
  /** Added to this process's own environment. */
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  /** The module that makes a worker of the process, loaded before the app. */
  readonly preload: URL;
  /** It is ready when it listens and has called `process.send('ready')`. */
  readonly waitReady: boolean;
  /** All nodes run it at once; false or absent: one first, the others when that one is ready. */
  readonly startTogether?: boolean;
  /** What it may take for its own end after its last request, in milliseconds. 2,000 is usual. */
  readonly ownEndMs: number;
  /** Port of the first node's debugger, the next node has the next one; null: none is opened. */
  readonly inspectPort: number | null;
}

/** Whether the store keeps sessions in the session log. */
export const hasSessionLog = ({ store, app }: Pick<ClusterOptions, 'store' | 'app'>): boolean =>
  app !== null && (store === 'buddy' || store === 'memory');
