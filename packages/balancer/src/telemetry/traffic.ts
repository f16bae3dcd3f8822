import {
  createCounters,
  familyOf,
  type NodeCounters,
  readCounters,
  requestMetrics,
  type SessionFamily,
  type SessionId,
  type UserLoad,
} from '@limpet/core';
import { every, processPace } from '@limpet/system';
import type { Downstream } from '../http/downstream.ts';
import type { RoutedRequest } from '../state/routed-request.ts';

/** The lane that parsed a request. */
export type ParserKind = 'fast' | 'careful';

/** What metrics and the access log read of a request, and of its response. */
export type RouteSummary = Pick<RoutedRequest, 'id' | 'attempts' | 'isDroppedWrite' | 'isAssetLookup'>;
export type ResponseStats = Pick<Downstream, 'status' | 'sinceMs' | 'bytes'>;

export type InFlightLoad = Pick<NodeCounters, 'inFlight' | 'queued' | 'tunnels' | 'worker' | 'refused'>;

/** nginx's status for a client that left before the response. */
const unanswered = 499;
/** Apps may answer with any status of three digits. */
const statusMax = 999;

/** Counts one node's requests in preallocated arrays, so that counting allocates nothing. */
class NodeCounter {
  readonly fast = new Float64Array(statusMax + 1);
  readonly careful = new Float64Array(statusMax + 1);
  readonly counters = createCounters(requestMetrics);

  record(lane: ParserKind, status: number, ms: number): void {
    const codes = lane === 'fast' ? this.fast : this.careful;
    codes[status] = (codes[status] ?? 0) + 1;
    this.counters.latency.record(ms);
  }

  get codes(): NodeCounters['codes'] {
    const codes: [number, number, number][] = [];
    for (let code = 100; code <= statusMax; code++) {
      const [fast = 0, careful = 0] = [this.fast[code], this.careful[code]];
      if (fast + careful > 0) codes.push([code, fast, careful]);
    }
    return codes;
  }
}

/** This balancer's request counters since its start. */
export class Traffic {
  readonly #byNode = new Map<string | null, NodeCounter>();
  /** When the last request or WebSocket has ended, or else when the balancer began. */
  lastEndMs = performance.now();

  /**
   * Call it once for each request, when its response is over. `beganMs` is when the request's head was complete. `route` is null if the
   * balancer has responded without asking a node.
   */
  record(lane: ParserKind, { status, sinceMs }: ResponseStats, route: RouteSummary | null, beganMs: number): void {
    this.lastEndMs = performance.now();
    // A version is judged by the requests of its nodes.
    const counts = this.#counterOf(route === null || route.isAssetLookup ? null : route.attempts.node);
    if (status === 0) counts.record(lane, unanswered, this.lastEndMs - beganMs);
    else counts.record(lane, status, sinceMs - beganMs);
    if (route === null) return;
    // A quiet cluster's report may span ten seconds, in which a short outage would look like errors among served requests.
    if (status >= 500) processPace.requestTurn();
    if (route.isDroppedWrite) counts.counters.droppedWrites += 1;
    if (route.attempts.refusingQueue !== null)
      this.#counterOf(route.attempts.refusingQueue).counters.queueRefusals += 1;
    if (route.attempts.waitedMs !== null) counts.counters.queueWait.record(route.attempts.waitedMs);
    if (route.attempts.retries === 0) return;
    counts.counters.retries += route.attempts.retries;
    counts.counters.failovers += route.attempts.failovers;
  }

  /** Takes the place of `record`, because such a 503 is no failure of the site. */
  countMaintenanceRefusal(): void {
    this.#counterOf(null).counters.maintenanceRefusals += 1;
  }

  countException(): void {
    this.#counterOf(null).counters.exceptions += 1;
  }

  #counterOf(node: string | null): NodeCounter {
    let counts = this.#byNode.get(node);
    if (counts === undefined) {
      counts = new NodeCounter();
      this.#byNode.set(node, counts);
    }
    return counts;
  }

  /** `loads`: the current requests and tunnels of each node. */
  read(loads: ReadonlyMap<string, InFlightLoad>): readonly NodeCounters[] {
    const nodes = new Set<string | null>([...this.#byNode.keys(), ...loads.keys()]);
    return [...nodes].map((node) => {
      const { codes, counters } = this.#byNode.get(node) ?? uncounted;
      return { node, ...(loads.get(node ?? '') ?? idle), codes, ...readCounters(counters) };
    });
  }
}

/** For a node that has requests in flight, but has finished none. */
const uncounted = new NodeCounter();
const idle: InFlightLoad = { inFlight: 0, tunnels: 0 };

const sampleMs = 50;
/** Decay factor per report: an idle user is forgotten after about 20 s. */
const decay = 0.8;
/** A user with fewer requests in flight than this, on average, is forgotten. */
const loadMin = 0.01;
const usersMax = 50_000;
const reportedMax = 100;

/**
 * How many requests each user has in flight, on average over the last seconds. Periodic sampling costs requests nothing, and a request that
 * takes a hundred times as long is seen a hundred times as often (Little 1961).
 */
export class UserLoads {
  readonly #seen = new Map<SessionFamily, number>();
  /** Number of samples in `#seen`, with the same decay. */
  #samples = 0;
  #stopSampling: (() => void) | null = null;

  /** Starts sampling `running`; null stops it. */
  setSource(running: (() => Iterable<readonly [SessionId, number]>) | null): void {
    this.#stopSampling?.();
    this.#stopSampling = running === null ? null : every(sampleMs, () => this.sample(running()));
    if (running === null) this.#seen.clear();
  }

  /** `running`: sessions with requests in flight, and how many. */
  sample(running: Iterable<readonly [SessionId, number]>): void {
    this.#samples += 1;
    for (const [session, count] of running) {
      const family = familyOf(session);
      const known = this.#seen.get(family);
      if (known !== undefined || this.#seen.size < usersMax) this.#seen.set(family, (known ?? 0) + count);
    }
  }

  /** The busiest first. */
  read(): readonly UserLoad[] {
    const samples = Math.max(1, this.#samples);
    const loads = [...this.#seen].map(([family, count]): UserLoad => ({ family, load: count / samples }));
    this.#samples *= decay;
    for (const [family, count] of this.#seen) {
      if (count * decay < loadMin * samples) this.#seen.delete(family);
      else this.#seen.set(family, count * decay);
    }
    return loads.sort((a, b) => b.load - a.load).slice(0, reportedMax);
  }
}
