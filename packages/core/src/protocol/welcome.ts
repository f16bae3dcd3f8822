import type { ClientLimits } from '../http/client-limits.ts';
import type { VersionRules } from '../placement/versions.ts';
import type { NodeStickiness, PoolPlan } from '../upstreams/pool.ts';
import type { SessionLimits } from './session-limits.ts';
import type { StoreTrouble } from './store.ts';

/** Keys and settings a process needs before it serves. Sent over the control socket only: never argv, environment or log. */
export interface Welcome {
  readonly kind: 'welcome';
  /** 16 bytes: ranks placements. The same for as long as the view names the same `keyId`. */
  readonly rankKey: Uint8Array;
  /** 16 bytes each: MACs of session ids. The first signs, all verify. */
  readonly macKeys: readonly Uint8Array[];
  /** 16 bytes: with it this process and a later supervisor prove themselves to each other (P17). */
  readonly proofKey: Uint8Array;
  readonly cookieName: string;
  readonly headerName: string | null;
  /** As `--store` names it. The URL of a repository holds its secrets for a worker's app, and is without them for everybody else. */
  readonly store: string;
  /** Worker: what becomes of sessions while the repository does not answer. */
  readonly storeTrouble?: StoreTrouble;
  readonly deadlineMs: number;
  readonly idleMs: number;
  readonly absoluteMs: number;
  readonly secureCookie: boolean | 'auto';
  /** Life of an Idempotency-Key's answer, milliseconds; `keyLifeMsDefault` when absent. */
  readonly keyLifeMs?: number;
  /** Routes whose requests may run again after a death, as the operator wrote them (replayable.ts); none when absent. */
  readonly replayable?: readonly string[];
  /** Worker: what sessions may take; `sessionLimitsDefault` when absent. */
  readonly sessionLimits?: SessionLimits;
  /** Worker: it is ready when it listens and its app has called `process.send('ready')`; when it listens, where absent. */
  readonly waitReady?: boolean;
  /** Worker: it runs the app's code when it is told `run`; at once, where absent. */
  readonly awaitsRun?: boolean;
  /** Without a supervisor for so long a process ends itself; 0: never. */
  readonly orphanMs: number;
  /** Worker: when the machine's clock stood at zero, in milliseconds since the epoch; absent: by each process's own start. */
  readonly clockZeroMs?: number;
  /** Worker: the folder of all session logs, and how often its own is synced to disk (0: never). Absent where the store has no log. */
  readonly sessionLog?: { readonly folder: string; readonly syncMs: number };
  /** Balancer: addresses and CIDR blocks whose X-Forwarded-* are believed; none when absent. */
  readonly trustProxy?: readonly string[];
  /** Balancer: connections from these addresses begin with a header of the PROXY protocol. */
  readonly proxyProtocol?: boolean;
  /** Balancer: the path on the public port that tells whether requests are served; none when absent or null. */
  readonly healthPath?: string | null;
  /** Balancer: programs that Limpet did not start, and which requests go to them; none when absent. The rest goes to the nodes. */
  readonly pools?: readonly PoolPlan[];
  /** Balancer: how many of them share the port; 1 when absent. */
  readonly balancers?: number;
  /** Balancer: false: there is no app, and what no pool serves is served by nobody; true when absent. */
  readonly hasNodes?: boolean;
  /** Balancer: how users without a session of Limpet find their node; the default when absent. */
  readonly nodeStickiness?: NodeStickiness;
  /** Balancer: which version of the app new users see. */
  readonly versions?: VersionPlan;
  /** Balancer: it tells who the busiest users are; it does not when absent. */
  readonly findsBusy?: boolean;
  /** Balancer: a client's kept connection may be idle this long, milliseconds; 75,000 when absent. */
  readonly keepAliveMs?: number;
  /** Balancer: what it speaks TLS with; plain HTTP when absent or empty. */
  readonly tls?: readonly CertificateFiles[];
  /** Balancer: what it lets clients do; `clientLimitsDefault` when absent. */
  readonly clientLimits?: ClientLimits;
  /** Balancer and holder: there is a second listening socket, descriptor 4, whose plain HTTP is told to go to TLS on port `to`. */
  readonly redirect?: { readonly to: number };
  /** Balancer: 48 bytes that TLS session tickets are sealed with, the same for all; each has its own when absent. */
  readonly ticketKey?: Uint8Array;
  /** Balancer: it speaks HTTP/2, too, where it speaks TLS; it does not when absent. */
  readonly http2?: boolean;
  /** Balancer: which lane reads requests; `auto` when absent. */
  readonly lane?: Lane;
  /** Balancer: what its own log has; `warn` when absent. */
  readonly logLevel?: LogLevel;
  /** Balancer: where and how it writes down requests; it does not when absent or null. */
  readonly accessLog?: AccessLogSettings | null;
  /** Worker: a failure drill's operations stand in front of the app under this name, which nobody can guess; absent: they do not. */
  readonly drillEndpoint?: string;
}

export interface VersionPlan extends VersionRules {
  /** Whom no rule sends elsewhere sees this one. */
  readonly main: string;
  /** Of each version that may be chosen. */
  readonly arms: Readonly<Record<string, number>>;
}

/** What is said: this and what is worse. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

export interface AccessLogSettings {
  /** `combined`: as nginx and Apache write it. */
  readonly format: 'json' | 'combined';
  /** Which share of the requests gets a line, 0 to 1. Those that fail all do. */
  readonly sample: number;
  /** Balancers append to one. */
  readonly file: string;
}

/**
 * `fast`: plain requests are read by the balancer's own reader, all others by node:http. `careful`: all by node:http, for the day
 * on which something is wrong with the former. `auto`: what this version holds for right.
 */
export type Lane = 'auto' | 'fast' | 'careful';

/** A certificate, with what it was issued by, and its private key: paths of PEM files. Who asks for its name gets it; the first is everybody else's. */
export interface CertificateFiles {
  readonly cert: string;
  readonly key: string;
}
