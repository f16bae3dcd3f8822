import { createSecureContext } from 'node:tls';
import type { PoolPlan } from '@limpet/config';
import type { PinTable, UpstreamPlan, UpstreamReport, UpstreamState } from '@limpet/core';
import { InputTimeout } from '@limpet/system';
import { trustOf } from '@limpet/transport';
import { type AffinitySettings, createPoolPins, type PoolPins } from '../affinity/pool-pins.ts';
import type { ConnectionBudget } from '../limits/concurrency.ts';
import { poolWaitingMax } from '../limits/limits.ts';
import type { Logger } from '../log/log.ts';
import type { TlsVerification } from '../upstream/endpoint.ts';
import { PoolRewrites } from './pool-rewrites.ts';
import { PoolUpstream } from './pool-upstream.ts';

/** Upstreams of earlier configurations that are remembered. */
const formerMax = 1_000;

/** A pool's state in this balancer. It may be reconfigured while requests are in flight. */
export class ServedPool {
  #plan: PoolPlan;
  #pins: PoolPins;
  rewrites: PoolRewrites;
  #verification: TlsVerification;
  /** Recently removed upstreams, kept because their users still belong to a version. */
  #former: readonly UpstreamPlan[] = [];
  /** Keyed by the JSON of their plans. */
  #known: ReadonlyMap<string, PoolUpstream> = new Map();
  upstreams: readonly PoolUpstream[] = [];
  readonly #log: Pick<Logger, 'error'>;
  readonly #budget: ConnectionBudget;
  /** Requests that wait until some upstream is below its request limit, in order. */
  readonly #waiting: (() => void)[] = [];

  /** `table` holds the pins of all pools. */
  constructor(
    plan: PoolPlan,
    common: AffinitySettings,
    table: PinTable,
    log: Pick<Logger, 'error'>,
    budget: ConnectionBudget,
  ) {
    this.#log = log;
    this.#budget = budget;
    this.#plan = plan;
    this.#pins = createPoolPins(plan, common, table);
    this.rewrites = new PoolRewrites(plan);
    this.#verification = planVerification(plan, log);
    this.#open(plan);
  }

  get name(): string {
    return this.#plan.name;
  }

  get hosts(): readonly string[] {
    return this.#plan.hosts;
  }

  get paths(): readonly string[] {
    return this.#plan.paths;
  }

  get timeoutMs(): number | undefined {
    return this.#plan.timeoutMs;
  }

  get bufferChunked(): number | undefined {
    return this.#plan.bufferChunked;
  }

  get pins(): PoolPins {
    return this.#pins;
  }

  /** Unchanged upstreams keep their connections. Running requests at the others finish. */
  change(plan: PoolPlan, common: AffinitySettings, table: PinTable): void {
    if (
      plan.caFile !== this.#plan.caFile ||
      plan.isVerified !== this.#plan.isVerified ||
      plan.ciphers !== this.#plan.ciphers
    ) {
      this.#verification = planVerification(plan, this.#log);
      this.#closeAllExcept(new Set());
    }
    const isLost = ({ name }: UpstreamPlan) => !plan.upstreams.some((one) => one.name === name);
    this.#former = [...this.#former, ...this.#plan.upstreams].filter(isLost).slice(-formerMax);
    this.#plan = plan;
    this.#pins = createPoolPins(plan, common, table, this.#former);
    this.rewrites = new PoolRewrites(plan);
    this.#open(plan);
  }

  #open({ upstreams }: PoolPlan): void {
    const wanted = new Map<string, PoolUpstream>();
    for (const plan of upstreams) {
      const text = JSON.stringify(plan);
      wanted.set(text, this.#known.get(text) ?? new PoolUpstream(this.name, plan, this.#verification, this.#budget));
    }
    this.upstreams = [...wanted.values()];
    this.#closeAllExcept(new Set(this.upstreams));
    this.#known = wanted;
  }

  #closeAllExcept(kept: ReadonlySet<PoolUpstream>): void {
    for (const upstream of this.#known.values()) if (!kept.has(upstream)) upstream.close();
    this.#known = new Map();
  }

  /** According to the supervisor's health checks. */
  get isServing(): boolean {
    return this.upstreams.some(({ health, mode }) => health === 'up' && mode !== 'off');
  }

  /** No healthy upstream accepts new clients. */
  get isDown(): boolean {
    return !this.upstreams.some(({ health, mode }) => health === 'up' && mode === 'serve');
  }

  /** An upstream that accepts new clients is at its request limit. */
  get isFull(): boolean {
    return this.upstreams.some(({ health, mode, isFull }) => health === 'up' && mode === 'serve' && isFull);
  }

  /** How many addresses a request could be sent to. */
  get addresses(): number {
    return this.upstreams.reduce((sum, { addresses }) => sum + addresses.length, 0);
  }

  applyStates(states: readonly UpstreamState[]): void {
    for (const state of states) {
      if (state.pool === this.name) this.upstreams.find(({ name }) => name === state.name)?.applyState(state);
    }
    this.#applyWeights();
    for (const wake of this.#waiting.splice(0)) wake();
  }

  /** Affinity by hash reads the weights from the plan, so that must have those set by `limpet weight`. */
  #applyWeights(): void {
    const { plan, table } = this.#pins;
    const upstreams = plan.upstreams.map((one, at) => ({ ...one, weight: this.upstreams[at]?.weight ?? one.weight }));
    if (upstreams.every(({ weight }, at) => weight === plan.upstreams[at]?.weight)) return;
    this.#pins = createPoolPins({ ...plan, upstreams }, this.#pins, table, this.#former);
  }

  /** Waits until an upstream may have room. Resolves to false if `ms` has passed or the queue is full. */
  untilRoom(ms: number): Promise<boolean> {
    if (ms <= 0 || this.#waiting.length >= poolWaitingMax) return Promise.resolve(false);
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.clear();
        resolve(true);
      };
      const timer = new InputTimeout(() => {
        this.#waiting.splice(this.#waiting.indexOf(wake), 1);
        resolve(false);
      }, ms);
      this.#waiting.push(wake);
    });
  }

  /** Call when a request has ended: wakes the oldest waiting request before a new one can take its permit. */
  wakeNext(): void {
    this.#waiting.shift()?.();
  }

  reports(): readonly UpstreamReport[] {
    return this.upstreams.flatMap((upstream) => upstream.report(this.name) ?? []);
  }

  /** Stops routing to the pool. Running requests finish. */
  close(): void {
    this.#closeAllExcept(new Set());
    this.upstreams = [];
    for (const wake of this.#waiting.splice(0)) wake();
  }

  async destroy(): Promise<void> {
    await Promise.all(this.upstreams.map((upstream) => upstream.destroy()));
  }
}

/** The supervisor validated the CA file at its start, so an error here means that the file has changed since. */
function planVerification(plan: PoolPlan, log: Pick<Logger, 'error'>): TlsVerification {
  try {
    const { rejectUnauthorized, ...trust } = trustOf(plan);
    return { rejectUnauthorized, secureContext: createSecureContext(trust) };
  } catch (error) {
    log.error({ pool: plan.name, err: error }, 'upstreams are verified with the default CA certificates only');
    return { rejectUnauthorized: true, secureContext: createSecureContext(trustOf({ ...plan, caFile: null })) };
  }
}
