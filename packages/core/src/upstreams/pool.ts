import type { VersionRules } from '../placement/versions.ts';

/** The version of upstreams that say nothing of theirs. */
export const mainVersion = 'main';

/** A program that Limpet did not start: one address behind a pool. */
export interface UpstreamPlan {
  /** Unique in its pool: what a route names, what people see. */
  readonly name: string;
  /** `http:` or `https:`, with a host and a port, without a path. The host is resolved again and again. */
  readonly url: string;
  /** Share of those who are sent nowhere yet: 0 gets none of them, 2 twice as many as 1. */
  readonly weight: number;
  /** Requests that may run there at a time, over all balancers; null: as many as come. */
  readonly requestsMax: number | null;
  /** What it runs, where a pool has several versions; absent: `mainVersion`. */
  readonly version?: string;
}

/** How a request finds the upstream that has its session. Times in milliseconds. */
export type Stickiness =
  /** The upstream's name stands behind the session id: Tomcat's `JSESSIONID=….n1`, and `;jsessionid=….n1` in the path. */
  | { readonly kind: 'route'; readonly cookie: string; readonly parameter: string | null; readonly separator: string }
  /** The id that an answer gives (a cookie, or a response header) is remembered with the upstream it came from. */
  | {
      readonly kind: 'learn';
      readonly cookie: string | null;
      readonly header: string | null;
      readonly idleMs: number;
    }
  /** As `learn`, when the name of the cookie or header is not known: every value in an answer that looks like a session id counts. */
  | { readonly kind: 'detect'; readonly idleMs: number }
  /**
   * A signed cookie of our own. Beside `detect` it is for those alone whom no id shows. `lifeMs` null: until the browser ends; `isSliding`: counted from the last answer. `sameSite`
   * `none`: for pages in other sites' frames, over TLS only.
   */
  | {
      readonly kind: 'insert';
      readonly cookie: string;
      readonly lifeMs: number | null;
      readonly isSliding: boolean;
      readonly sameSite: 'strict' | 'lax' | 'none';
    }
  /** The same value goes to the same upstream. `name`: of the cookie, header or query parameter. */
  | { readonly kind: 'hash'; readonly of: 'cookie' | 'header' | 'query' | 'path'; readonly name: string }
  /** Clients of one network go to one upstream, until they have been away for so long; null: always, by arithmetic. */
  | { readonly kind: 'ip'; readonly idleMs: number | null; readonly bits4: number; readonly bits6: number };

/** Requests of ours that find out whether an upstream serves. Times in milliseconds. */
export interface HealthCheck {
  readonly path: string;
  /** Status codes that are good: `200`, `200-399`. */
  readonly status: string;
  /** A text that the body must contain; null: any body. */
  readonly body: string | null;
  readonly everyMs: number;
  readonly timeoutMs: number;
  /** So many failures in a row: down. */
  readonly fall: number;
  /** So many successes in a row: up again. */
  readonly rise: number;
}

/** Upstreams that serve the same, and who is sent there. */
export interface PoolPlan {
  readonly name: string;
  /** Host names of requests that go there, `*.example.org` for all below one; none: any host. */
  readonly hosts: readonly string[];
  /** Path prefixes, whole segments; none: any path. The longest that fits decides between pools. */
  readonly paths: readonly string[];
  readonly upstreams: readonly UpstreamPlan[];
  /** In order of preference: the first that names an upstream decides. None: the better of two random choices. */
  readonly stickiness: readonly Stickiness[];
  /** An upstream that serves again gets back the users whom others took over from it. Else they stay where they are. */
  readonly failback: boolean;
  /** Null: an upstream is judged by its answers alone. */
  readonly check: HealthCheck | null;
  /** An upstream that is up again gets its share of newcomers little by little over this time. */
  readonly slowStartMs: number;
  /** A file of certificates that https upstreams are verified by, beside the usual ones; null: the usual ones. */
  readonly caFile: string | null;
  /** False: certificates of https upstreams are not verified. */
  readonly isVerified: boolean;
  /** Which version new users see; absent: the main one. */
  readonly versions?: VersionRules;
}

/** How users whose session is not Limpet's find their node. */
export interface NodeStickiness {
  /** Null: no option says it. */
  readonly stickiness: readonly Stickiness[] | null;
  /** A node that is back gets back the users whom others took over from it. */
  readonly failback: boolean;
}

/** The pool of upstreams that were given without one. */
export const defaultPool = 'default';

/** The nodes of the app, where their users are held there by other sessions than Limpet's. No pool that is written down can have this name. */
export const nodePool = '_nodes';

/** How an upstream is called where there may be several pools: `n1`, `shop/n1`. */
export const formatUpstream = (pool: string, upstream: string): string =>
  pool === defaultPool ? upstream : `${pool}/${upstream}`;

/** What the operator wants of an upstream. Not what is observed. */
export type UpstreamMode =
  | 'serve'
  /** Only those who are pinned there. */
  | 'drain'
  /** Nobody. */
  | 'off';

/** What balancers are told of an upstream at present. */
export interface UpstreamState {
  readonly pool: string;
  readonly name: string;
  readonly mode: UpstreamMode;
  /** As the checks and the balancers' own requests have found it. */
  readonly health: 'up' | 'down';
  /** Between 0 and 1: how much of its weight counts while it starts slowly. 0: it fails too often, and gets newcomers only when nobody else can take them. */
  readonly warmth: number;
  /** The addresses its host name has now, `10.0.0.7:8080`. Each is one connection pool; a request takes the less busy. */
  readonly addresses: readonly string[];
  /** Requests that one balancer may have there: its share of `requestsMax`; null: as many as come. */
  readonly places: number | null;
}

/** Users that one report names. Above it some are counted a second later, or not at all. */
export const usersReportedMax = 10_000;

/** What one balancer has seen of an upstream since it last said so. */
export interface UpstreamReport {
  readonly pool: string;
  readonly name: string;
  /** Requests and tunnels that this balancer has there now. */
  readonly inFlight: number;
  /** Answers with a status below 500. */
  readonly served: number;
  /** Answers with 500 and above. */
  readonly errors: number;
  /** Connections that could not be made: nothing was sent. */
  readonly refused: number;
  /** Connections that broke off under a request, and answers that were none. */
  readonly broken: number;
  /** Requests without an answer in time. */
  readonly late: number;
  /** How many of all these were failures without anything served since, the last of earlier reports included. */
  readonly failedInRow: number;
  /** Requests that belong there and were sent elsewhere, or nowhere: stickiness was broken. */
  readonly moved: number;
  /** Who was served there: a hash of 32 bits for each, once, `usersReportedMax` at most. A drain is over when they have gone. */
  readonly users: readonly number[];
}
