import type { Config, PoolPlan } from '@limpet/config';
import {
  LimpetError,
  mainVersion,
  type UpstreamMode,
  type UpstreamReport,
  type UpstreamState,
  unreachable,
  upstreamWeightMax,
} from '@limpet/core';
import type { Pace } from '@limpet/system';
import type { ControlPeer, ControlServer } from '../base/control-server.ts';
import { badCommand, type ClusterEvent } from '../base/events.ts';
import type { TrafficFigures } from '../metrics/traffic.ts';
import { connectSchedule } from '../rules/address-health.ts';
import { idleMsOf } from '../rules/upstream-drain.ts';
import { splitRequestLimit } from '../rules/upstream-health.ts';
import { type Resolve, resolveHost } from './check-upstream.ts';
import { Drains } from './drains.ts';
import { describeUpstream, describeVersions, type PoolStatus, type Upstream } from './pool-status.ts';
import { type HealthChange, PoolWatch } from './pool-watch.ts';
import { UpstreamTotals } from './upstream-totals.ts';
import { isUpstreamWeight, UpstreamWeights } from './weights.ts';

const tickMs = 100;
/** Health checks go on in a quiet cluster. Each may then come late by a quarter of its interval, and by this much at most. */
const idleTickMsMax = 1_000;
/** The longest wait for the first health checks, before the upstreams' states are sent to the balancers anyway. */
const firstChecksMs = 5_000;

export interface UpstreamsParts {
  /** Read at the beginning and with each `applyPools`. */
  readonly options: Pick<Config, 'pools'>;
  /** Where drains are kept on disk. */
  readonly path: string;
  /** Where weights are kept on disk. */
  readonly weightsPath: string;
  readonly control: Pick<ControlServer, 'of'>;
  readonly emit: (event: ClusterEvent) => void;
  readonly warn: (why: string) => void;
  /** Without one, the cluster is never idle. */
  readonly pace?: Pace;
  /** The system resolver by default. */
  readonly resolve?: Resolve;
}

/** Manages all external upstreams: runs their health checks and drains, and sends their states to the balancers. */
export class Upstreams {
  readonly #parts: UpstreamsParts;
  readonly #resolve: Resolve;
  readonly #drains: Drains;
  readonly #weights: UpstreamWeights;
  #watches: readonly PoolWatch[] = [];
  /** In the order of the pools and of the upstreams in each. */
  #all: readonly Upstream[] = [];
  /** Null while there is nothing to watch. */
  #timer: NodeJS.Timeout | null = null;
  #appliedAtMs = performance.now();
  #tickedAtMs = performance.now();
  #tickMs = tickMs;
  #reported = '';

  constructor(parts: UpstreamsParts) {
    this.#parts = parts;
    this.#resolve = parts.resolve ?? resolveHost;
    this.#drains = new Drains(parts.path, parts.warn);
    this.#weights = new UpstreamWeights(parts.weightsPath, parts.warn);
    this.applyPools();
    parts.pace?.onChange(() => this.#timer !== null && this.#startTicking());
  }

  /** Applies the pools in the options. Upstreams that existed before keep their state. */
  applyPools(): void {
    const former = new Map(this.#watches.map((watch) => [settingsKeyOf(watch.plan), watch]));
    const known = this.#all;
    this.#watches = this.#weights.applyPools(this.#parts.options.pools ?? []).map((plan) => {
      const key = settingsKeyOf(plan);
      const watch = former.get(key);
      former.delete(key);
      if (watch === undefined) return new PoolWatch(plan, this.#resolve, (change) => this.#changed(plan.name, change));
      if (JSON.stringify(watch.plan) !== JSON.stringify(plan)) watch.applyPlan(plan);
      return watch;
    });
    for (const watch of former.values()) watch.close();
    this.#all = this.#watches.flatMap((watch) => {
      const { name: pool, upstreams } = watch.plan;
      return upstreams.map(({ name, requestsMax, version = mainVersion }) => {
        const totals = known.find((one) => one.pool === pool && one.name === name)?.totals;
        return { watch, pool, name, version, requestsMax, totals: totals ?? new UpstreamTotals(idleMsOf(watch.plan)) };
      });
    });
    this.#appliedAtMs = performance.now();
    for (const upstream of this.#all) this.#want(upstream);
    this.#startTicking();
  }

  #startTicking(): void {
    this.#stopTicking();
    if (this.isNone) return;
    const idleMs = Math.min(
      idleTickMsMax,
      ...this.#watches.map(({ plan }) => (plan.check ?? connectSchedule).everyMs / 4),
    );
    this.#tickMs = this.#parts.pace?.isQuiet ? Math.max(tickMs, idleMs) : tickMs;
    this.#tickedAtMs = performance.now();
    this.#timer = setInterval(() => this.#tick(), this.#tickMs);
  }

  #stopTicking(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }

  close(): void {
    this.#stopTicking();
    for (const watch of this.#watches) watch.close();
  }

  /** `figures`: what the balancers have counted of each upstream. */
  status(figures: TrafficFigures): readonly PoolStatus[] {
    return this.#watches.map((watch) => {
      const { name, hosts, paths } = watch.plan;
      const own = this.#all.filter((upstream) => upstream.watch === watch);
      const upstreams = own.map((upstream) => describeUpstream(upstream, this.#drains, figures));
      return { name, hosts, paths, versions: describeVersions(watch.plan, upstreams, figures), upstreams };
    });
  }

  /** Sends the states to all balancers, because each one's share of a request limit depends on their number. */
  sendStates(): void {
    if (this.isNone || !this.#isKnown) return;
    const balancers = this.#parts.control.of('balancer');
    const states = this.#states();
    this.#reported = JSON.stringify(states);
    const limits = this.#all.map(({ requestsMax }) =>
      requestsMax ? splitRequestLimit(requestsMax, balancers.length) : [],
    );
    for (const [index, balancer] of balancers.entries()) {
      // Balancers of all releases read their part of an upstream's request limit from the field `places`.
      const own = states.map((state, at) => ({ ...state, places: limits[at]?.[index] ?? null }));
      balancer.send({ kind: 'upstreams', states: own });
    }
  }

  report({ name: balancer }: Pick<ControlPeer, 'name'>, reports: readonly UpstreamReport[]): void {
    for (const report of reports) {
      const upstream = this.#all.find(({ pool, name }) => pool === report.pool && name === report.name);
      upstream?.totals.record(balancer, report);
      upstream?.watch.step({ kind: 'observed', upstream: report.name, seen: report });
    }
    this.#sendChanges();
  }

  ended(balancer: string): void {
    for (const { totals } of this.#all) totals.ended(balancer);
    this.sendStates();
  }

  get all(): readonly Upstream[] {
    return this.#all;
  }

  get isNone(): boolean {
    return this.#all.length === 0;
  }

  /**
   * The upstream keeps its users, for `forMs` at most, and gets no others. Throws LIMPET_UNKNOWN_NODE, LIMPET_BAD_COMMAND when several
   * pools have one of that name, or LIMPET_LAST_UPSTREAM when no other upstream would take new clients.
   */
  drain(name: string, forMs: number): void {
    const upstream = this.#find(name);
    this.#checkOthers(upstream, [upstream.name]);
    const users = upstream.totals.users.count(performance.now());
    this.#drains.begin(upstream, forMs, users);
    const stay = users === 1 ? '1 user stays' : `${users} users stay`;
    const what = forMs === 0 ? 'nobody any more' : `no new users, ${stay} for ${formatSpan(forMs)} at most`;
    this.#operate(upstream, 'drain', `${upstream.name} gets ${what}`);
  }

  /** Changes the upstream's share of new users. Throws as `drain` does. */
  weigh(name: string, weight: number): void {
    const upstream = this.#find(name);
    if (!isUpstreamWeight(weight))
      throw badCommand(`the weight of an upstream is a number from 0 to ${upstreamWeightMax}`);
    if (weight === 0) this.#checkOthers(upstream, [upstream.name]);
    this.#weights.set(upstream.pool, upstream.name, weight);
    this.applyPools();
    this.#sendChanges();
  }

  /** Cancels the drain. Throws as `drain` does, but never for being the last. */
  undrain(name: string): void {
    const upstream = this.#find(name);
    if (this.#drains.find(upstream) === null) return;
    this.#drains.end(upstream);
    this.#operate(upstream, 'undrain', `${upstream.name} gets requests again`);
  }

  /**
   * Drains all upstreams of a pool's version at once, and returns their names. Their users move to other upstreams and stay there.
   * `undrain` puts an upstream back. Throws LIMPET_BAD_COMMAND when no pool has it, or it is the main one, and LIMPET_LAST_UPSTREAM when no
   * other upstream would serve.
   */
  recall(name: string): readonly string[] {
    const fullName = this.fullNameOf(name);
    const own = this.#all.filter(({ pool, version }) => `${pool}/${version}` === fullName);
    const [first] = own;
    if (first === undefined) throw badCommand(`${fullName} is an upstream: limpet drain takes it out`);
    if (first.version === mainVersion) throw badCommand(`${fullName} gets all users that no other version gets`);
    const names = own.map((one) => one.name);
    this.#checkOthers(first, names);
    for (const upstream of own) {
      this.#drains.begin(upstream, 0, upstream.totals.users.count(performance.now()));
      this.#want(upstream);
    }
    const message = `${fullName} is recalled: its users go to others, no requests go to ${names.join(' ')}`;
    this.#parts.emit({ kind: 'operation', node: null, change: 'version', message });
    this.#sendChanges();
    return names;
  }

  /**
   * The full name, `shop/v2`, of the upstream or the version of a pool with this short or full name. Throws LIMPET_BAD_COMMAND when there
   * is none, or several pools have one.
   */
  fullNameOf(name: string): string {
    const all = this.#watches.flatMap(({ plan }) =>
      plan.upstreams.flatMap((one) => [`${plan.name}/${one.name}`, `${plan.name}/${one.version ?? mainVersion}`]),
    );
    const known = [...new Set(all)];
    const [fullName, ...others] = known.filter((one) => one === name || one.endsWith(`/${name}`));
    if (fullName === undefined) throw badCommand(`there is no "${name}"; in pools there is ${known.join(', ')}`);
    if (others.length === 0) return fullName;
    throw badCommand(`several pools have a "${name}": choose one of ${[fullName, ...others].join(', ')}`);
  }

  /** Throws unless another upstream can take new clients. */
  #checkOthers({ watch, pool }: Upstream, names: readonly string[]): void {
    const others = watch.machine.states(performance.now()).filter((state) => !names.includes(state.name));
    const hasWeight = (name: string): boolean =>
      watch.plan.upstreams.some((one) => one.name === name && one.weight > 0);
    if (others.some(({ name, mode, health }) => mode === 'serve' && health === 'up' && hasWeight(name))) return;
    throw new LimpetError('LIMPET_LAST_UPSTREAM', { upstream: names.join(' '), pool });
  }

  #find(name: string): Upstream {
    const [upstream, ...others] = this.#all.filter((one) => isCalled(one, name));
    if (upstream === undefined) {
      throw new LimpetError('LIMPET_UNKNOWN_NODE', { node: name, nodes: this.#all.map((one) => one.name).join(', ') });
    }
    if (others.length === 0) return upstream;
    const names = [upstream, ...others].map((one) => `${one.pool}/${one.name}`).join(', ');
    throw badCommand(`several pools have a "${name}": choose one of ${names}`);
  }

  #operate(upstream: Upstream, change: 'drain' | 'undrain' | 'drained', message: string): void {
    this.#want(upstream);
    this.#parts.emit({ kind: 'operation', node: upstream.name, change, message });
    this.#sendChanges();
  }

  #want(upstream: Upstream): void {
    upstream.watch.step({ kind: 'want', upstream: upstream.name, mode: this.#modeOf(upstream) });
  }

  #modeOf(upstream: Upstream): UpstreamMode {
    const nowMs = performance.now();
    const { users, inFlight } = upstream.totals;
    return this.#drains.modeOf(upstream, { users: users.count(nowMs), isWhole: users.isWhole(nowMs), inFlight });
  }

  #tick(): void {
    const nowMs = performance.now();
    const lagMs = nowMs - this.#tickedAtMs - this.#tickMs;
    this.#tickedAtMs = nowMs;
    for (const watch of this.#watches) watch.tick(lagMs);
    for (const upstream of this.#all) this.#finishDrain(upstream);
    this.#sendChanges();
  }

  /** A drain ends when its last user has left, or at its deadline. */
  #finishDrain(upstream: Upstream): void {
    const { watch, name, totals } = upstream;
    if (watch.machine.modeOf(name) !== 'drain' || this.#modeOf(upstream) !== 'off') return;
    const users = totals.users.count(performance.now());
    this.#drains.finish(upstream);
    totals.users.restart(performance.now());
    const how = users === 0 ? 'it has no users left' : `its time is over, and ${users} of its users go elsewhere`;
    this.#operate(upstream, 'drained', `${name} is drained: ${how}`);
  }

  #changed(pool: string, change: HealthChange): void {
    if (change.kind === 'down') {
      const upstream = this.#all.find((one) => one.pool === pool && one.name === change.upstream);
      upstream?.totals.users.restart(performance.now());
    }
    this.#parts.emit(describeChange(pool, change));
  }

  /** Before the first checks, all upstreams would be reported as healthy, even those that do not run. */
  get #isKnown(): boolean {
    const isKnown = this.#watches.every(({ machine }) => machine.isKnown);
    return isKnown || performance.now() - this.#appliedAtMs >= firstChecksMs;
  }

  #states(): readonly Omit<UpstreamState, 'places'>[] {
    return this.#watches
      .flatMap(({ machine }) => machine.states(performance.now()))
      .map((state) => {
        const weight = this.#weights.find(state.pool, state.name);
        return weight === undefined ? state : { ...state, weight };
      });
  }

  #sendChanges(): void {
    if (JSON.stringify(this.#states()) !== this.#reported) this.sendStates();
  }
}

/** A pool's settings without its upstreams and versions. If they change, the pool gets a new `PoolWatch`. */
const settingsKeyOf = ({ versions: _, ...plan }: PoolPlan): string => JSON.stringify({ ...plan, upstreams: [] });

/** Matches `n1` or `shop/n1`. */
const isCalled = ({ pool, name }: Upstream, called: string): boolean => name === called || `${pool}/${name}` === called;

function describeChange(pool: string, change: HealthChange): ClusterEvent {
  const { kind, upstream } = change;
  return { kind: 'upstream', pool, upstream, change: kind, message: messageOf(change) };
}

function messageOf(change: HealthChange): string {
  const { upstream } = change;
  switch (change.kind) {
    case 'up':
      return `${upstream} is up again`;
    case 'down':
      return `${upstream} is down: ${change.why}`;
    case 'ejected':
      return `${upstream} gets no new users for ${formatSpan(change.forMs)}: ${change.why}`;
    case 'readmitted':
      return `${upstream} gets new users again`;
    default:
      return unreachable(change);
  }
}

/** `90 s`, `30 min`: the larger unit where it is a whole number. */
const formatSpan = (ms: number): string =>
  ms >= 60_000 && ms % 60_000 === 0 ? `${ms / 60_000} min` : `${Math.round(ms / 1_000)} s`;
