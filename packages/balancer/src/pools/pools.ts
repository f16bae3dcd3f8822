import type { PoolPlan } from '@limpet/config';
import {
  type AffinityRequest,
  type CookiePin,
  type NodeStickiness,
  type Pin,
  PinTable,
  packPins,
  type UpstreamReport,
  type UpstreamState,
} from '@limpet/core';
import { nodeCandidates } from '../affinity/node-pool.ts';
import { type AffinitySettings, freshKeys, pinByLink } from '../affinity/pool-pins.ts';
import { ConnectionBudget } from '../limits/concurrency.ts';
import { reportPauseMs } from '../limits/limits.ts';
import type { Logger } from '../log/log.ts';
import { choosePool } from '../rules/choose-pool.ts';
import type { RoutingTable } from '../rules/route.ts';
import { choiceInputsNow } from '../state/affinity-request.ts';
import type { RoutedRequest } from '../state/routed-request.ts';
import { AffinityMissLog } from './affinity-miss-log.ts';
import { findPin } from './find-pins.ts';
import { LatePins } from './late-pins.ts';
import { NodeAffinity } from './node-affinity.ts';
import { ServedPool } from './served-pool.ts';

interface PoolsEvents {
  reports(reports: readonly UpstreamReport[]): void;
  /** Writes the message at once. Returns false if there is no supervisor. `sync`: see `LatePins`. */
  pins(pins: readonly Pin[], sync?: number): boolean;
}

/** All pools of external upstreams, with their state in this balancer. */
export class Pools {
  readonly #events: PoolsEvents;
  readonly #log: Pick<Logger, 'debug' | 'warn' | 'error'>;
  readonly #budget: ConnectionBudget;
  readonly misses: AffinityMissLog;
  /** Affinity for requests that match no pool. */
  readonly nodes: NodeAffinity;
  /** Shared by all pools, so that pins survive a reconfiguration. */
  readonly #pins = new PinTable();
  readonly #late = new LatePins(this.#pins, (sync) => this.#events.pins([], sync));
  served: readonly ServedPool[] = [];
  #states: readonly UpstreamState[] = [];
  #timer: NodeJS.Timeout | null = null;

  /** `budget` limits all upstream connections of this process. */
  constructor(log: Pick<Logger, 'debug' | 'warn' | 'error'>, events: PoolsEvents, budget = new ConnectionBudget()) {
    this.#log = log;
    this.#budget = budget;
    this.misses = new AffinityMissLog(log);
    this.#events = events;
    this.nodes = new NodeAffinity(this.#pins, this.misses, () => this.sendNewPins());
  }

  /** Replaces the configuration of the pools. */
  applySettings(
    plans: readonly PoolPlan[],
    common: AffinitySettings,
    nodes: NodeStickiness = { stickiness: null, failback: false },
  ): void {
    this.nodes.applySettings(nodes, common);
    this.#late.reset();
    const former = new Map(this.served.map((pool) => [pool.name, pool]));
    this.served = plans.map((plan) => {
      const pool = former.get(plan.name);
      former.delete(plan.name);
      pool?.change(plan, common, this.#pins);
      return pool ?? new ServedPool(plan, common, this.#pins, this.#log, this.#budget);
    });
    for (const pool of former.values()) pool.close();
    this.applyStates(this.#states);
  }

  applyStates(states: readonly UpstreamState[]): void {
    this.#states = states;
    for (const pool of this.served) pool.applyStates(states);
  }

  /** Takes pins from other balancers. */
  learn(pins: readonly Pin[], sync?: number): void {
    this.#pins.learn(pins, Date.now());
    this.nodes.learn(pins);
    this.#late.onPins(sync);
  }

  /** Sends all pins, because a restarted supervisor has none. */
  sendAllPins(): void {
    for (const pins of packPins(this.#pins.all(Date.now()))) this.#events.pins(pins);
  }

  /** Sends new pins at once, because the client's next request may reach another balancer. */
  sendNewPins(): void {
    const news = this.#pins.news();
    if (news.length > 0) for (const pins of packPins(news)) this.#events.pins(pins);
  }

  /**
   * Waits for a pin that another balancer may have just learned for this client. Null: there is nothing to wait for. `pool`: null for the
   * nodes.
   */
  untilPinned(request: RoutedRequest, pool: ServedPool | null, table: RoutingTable | null): Promise<unknown> | null {
    const pins = pool?.pins ?? this.nodes.pinsOf(request, table);
    if (pins === null) return null;
    const hasSharedNames = pool !== null && pool.addresses > pool.upstreams.length;
    return this.#late.until(freshKeys(pins, request.affinityRequest, hasSharedNames, Date.now()));
  }

  /**
   * Pins a user to an upstream or version such as `shop/n1`, and returns the Set-Cookie lines and the pool's path. Returns null if the
   * target is unavailable, or if the pool does not serve this host: the browser would never send it the cookie.
   */
  pinByLink(
    to: string,
    host: string,
    affinityRequest: AffinityRequest,
  ): { readonly cookies: readonly string[]; readonly path: string } | null {
    const [, name, place = ''] = /^([^/]+)\/(.+)$/.exec(to) ?? [];
    const pool = this.served.find((one) => one.name === name);
    const path = pool?.paths[0] ?? '/';
    if (pool === undefined || choosePool(this.served, { host, path }) !== pool) return null;
    const cookies = pinByLink(pool.pins, place, pool.upstreams, affinityRequest, choiceInputsNow());
    return cookies && { cookies, path };
  }

  /** Where a cookie leads, among the nodes and in each pool. */
  findPins(cookie: string, table: RoutingTable | null): readonly CookiePin[] {
    const inPools = this.served.flatMap(({ pins, upstreams }) => findPin(cookie, pins, upstreams));
    const pins = table && this.nodes.pinsFor(table);
    if (table === null || pins === null) return inPools;
    const names = pins.plan.upstreams.map(({ name }) => name);
    return [
      ...findPin(
        cookie,
        pins,
        nodeCandidates(table, names, null, () => 0),
      ),
      ...inPools,
    ];
  }

  /** The Set-Cookie lines that undo a user's pin links. */
  release(affinityRequest: AffinityRequest): readonly string[] {
    return this.served.flatMap(({ pins }) => pins.link.end(affinityRequest) ?? []);
  }

  get isServing(): boolean {
    return this.served.some(({ isServing }) => isServing);
  }

  /** Requests in flight in all pools, without tunnels. */
  get inFlight(): number {
    let inFlight = 0;
    for (const { upstreams } of this.served)
      for (const upstream of upstreams) inFlight += upstream.inFlight - upstream.tunnels;
    return inFlight;
  }

  /** Requests may be waiting for a full upstream. */
  get isCrowded(): boolean {
    return this.served.some((pool) => pool.isFull);
  }

  /** Schedules an early report of the upstream stats. Calls until then share that report. */
  reportSoon(): void {
    this.#timer ??= setTimeout(() => this.report(), reportPauseMs);
  }

  report(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    const reports = this.served.flatMap((pool) => pool.reports());
    if (reports.length > 0) this.#events.reports(reports);
  }

  async destroy(): Promise<void> {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#late.reset();
    await Promise.all(this.served.map((pool) => pool.destroy()));
  }
}
