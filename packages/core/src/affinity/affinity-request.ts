import type { Stickiness, UpstreamMode, UpstreamState } from '../upstreams/pool.ts';
import type { Memo } from './memo.ts';

/** What a request shows of who sends it. */
export interface AffinityRequest {
  /** Path and query as they were received. */
  readonly target: string;
  /** The client's own address, without zone and IPv6 mapping; behind trusted proxies what they say. */
  readonly address: string;
  /** It came over TLS, to us or to a trusted proxy. */
  readonly isSecure: boolean;
  /** The value of a field by its name in lower case; `Cookie` is one field however many lines it came in. */
  readonly header: (name: string) => string | undefined;
  /** Of its connection. */
  readonly memo?: Memo | undefined;
}

/** What an answer shows of whom it is for. */
export interface AffinityResponse {
  readonly setCookies: readonly string[];
  readonly header: (name: string) => string | undefined;
}

/** One of the addresses that the name of an upstream's host has: behind a name may be many programs, each with sessions of its own. */
export interface CandidateAddress {
  /** Stands for it in pins and cookies: `tagOf` its text. */
  readonly tag: number;
  /** Requests that run there now. */
  readonly inFlight: number;
}

/** Where somebody is sent, or belongs: an upstream, and the tag of one of its addresses. */
export interface EndpointRef {
  readonly name: string;
  readonly address: number;
}

/** An upstream as a balancer sees it at the moment of a choice. */
export interface UpstreamCandidate {
  readonly name: string;
  readonly weight: number;
  readonly mode: UpstreamMode;
  readonly health: UpstreamState['health'];
  readonly warmth: number;
  /** Requests that run there now. */
  readonly inFlight: number;
  /** It runs as many as it may. */
  readonly isFull: boolean;
  readonly addresses: readonly CandidateAddress[];
  /** It is one process, and another address another life of it, which knows nothing of the users of the last one. */
  readonly isOneProcess?: boolean;
}

/**
 * Why somebody is not sent where he is pinned. `drain`: by arithmetic only, which cannot tell old users from new ones.
 * `failed`: this very request was sent there, and no answer came. `gone`: the pool has no such upstream any more, or that no such address.
 * `restarted`: another process runs there by now.
 */
export type AffinityMissReason = 'down' | 'drain' | 'off' | 'full' | 'failed' | 'gone' | 'restarted';

/**
 * What names the upstream of a request. `link`: a travel link that the user has followed. `connection`: the request is part of
 * a connection by long polling.
 */
export type AffinitySource = Stickiness['kind'] | 'link' | 'connection';

/** Stickiness that was broken: what the log says. */
export interface AffinityMiss {
  readonly by: AffinitySource;
  /** The upstream that the client was pinned to. */
  readonly from: string;
  readonly why: AffinityMissReason;
}

/**
 * Where a request goes, and why. `load`: it is pinned nowhere, and this one has its turn. `company`: another
 * request of the same new client is on its way there. `moved`: the one it is pinned to cannot take it.
 */
export type UpstreamChoice =
  | {
      readonly kind: 'upstream';
      readonly name: string;
      readonly address: CandidateAddress;
      readonly by: AffinitySource | 'load' | 'group' | 'moved';
      readonly broken: AffinityMiss | null;
      /** The version that he belongs to or was to see, when none of its upstreams can take him; else null. */
      readonly strayedFrom: string | null;
    }
  /** No upstream may take it. */
  | { readonly kind: 'none'; readonly broken: AffinityMiss | null };

/** What a choice depends on besides the request. */
export interface ChoiceInputs {
  readonly nowMs: number;
  /** Three random numbers in [0, 1). */
  readonly draws: readonly [number, number, number];
}
