import { digest } from '../base/digest.ts';
import type { SipKey } from '../base/siphash.ts';
import type { AffinityRequest, EndpointRef } from './affinity-request.ts';

/** Companies at a time; above it the oldest ends. */
const companiesMax = 10_000;
/** As many requests as a browser sends at once. More come from a program, or from several people behind one address. */
const requestsMax = 16;
/** A company without an answer ends after so long. */
const groupMs = 10_000;
/**
 * Requests that a browser sent before it had the first answer may come behind that answer. Programs get no such time: who asks one
 * time after the other without a cookie wants to see all upstreams.
 */
const stragglersMs = 300;

/** Programs do not say what languages they read, or read all. */
export const isBrowser = ({ header }: AffinityRequest): boolean => (header('accept-language') ?? '*') !== '*';

interface NewClientGroup {
  endpoint: EndpointRef;
  requests: number;
  endsAt: number;
}

/**
 * Requests that a new client sends at once, before any answer could tell it who has its session. They go to one upstream: else
 * each would begin a session somewhere else, and all but one of them would be lost. Each balancer knows its own.
 */
export class NewClientGroups {
  readonly #groups = new Map<string, NewClientGroup>();
  readonly #key: SipKey;

  constructor(key: SipKey) {
    this.#key = key;
  }

  /**
   * What requests of one client have in common when they show nothing else. Null for what does not even say what it is: load
   * tests and probes, each request of which is a client of its own.
   */
  nameOf({ address, header }: AffinityRequest): string | null {
    const agent = header('user-agent');
    return agent === undefined ? null : digest(this.#key, `${address} ${agent} ${header('accept-language')}`);
  }

  /** What all balancers reckon from for as long as a company lasts: somebody else may look the same tomorrow. */
  keyOf(name: string, nowMs: number): string {
    return `${name} ${Math.floor(nowMs / groupMs)}`;
  }

  /** Where another request of this client is on its way to. */
  join(name: string, nowMs: number): EndpointRef | null {
    const group = this.#groups.get(name);
    if (group === undefined) return null;
    if (nowMs >= group.endsAt || group.requests >= requestsMax) {
      this.#groups.delete(name);
      return null;
    }
    group.requests += 1;
    return group.endpoint;
  }

  /** The first of them goes there, or all of them from now on. */
  lead(name: string, endpoint: EndpointRef, nowMs: number): void {
    const group = this.#groups.get(name);
    if (group !== undefined) {
      group.endpoint = endpoint;
      return;
    }
    this.#groups.set(name, { endpoint, requests: 1, endsAt: nowMs + groupMs });
    if (this.#groups.size <= companiesMax) return;
    const [oldest] = this.#groups.keys();
    if (oldest !== undefined) this.#groups.delete(oldest);
  }

  /** One of them has been answered: the client knows now where it belongs. */
  end(name: string, visit: AffinityRequest, nowMs: number): void {
    const group = this.#groups.get(name);
    if (group === undefined) return;
    if (isBrowser(visit)) group.endsAt = Math.min(group.endsAt, nowMs + stragglersMs);
    else this.#groups.delete(name);
  }
}
