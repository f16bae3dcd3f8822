import { setTimeout as pause } from 'node:timers/promises';
import type { PoolPlan } from '@limpet/config';
import { lagMsMax, type UpstreamPlan, upstreamSocketOf } from '@limpet/core';
import { type TlsTrust, trustOf } from '@limpet/transport';
import { connectSchedule } from '../rules/address-health.ts';
import {
  type UpstreamHealthEffect,
  type UpstreamHealthEvent,
  UpstreamHealthMachine,
} from '../rules/upstream-health.ts';
import { type CheckFailure, checkConnection, checkUpstream, type Resolve } from './check-upstream.ts';

/** How often an upstream's host name is resolved again. */
const lookUpMs = 5_000;
/** Delay before repeating a check for which this process had no file descriptor. */
const unaskedPauseMs = 1_000;

/** The effects that are reported to the operator. */
export type HealthChange = Exclude<UpstreamHealthEffect, { readonly kind: 'check' }>;

/** Performs the DNS lookups and health checks for one pool's `UpstreamHealthMachine`, which has the rules. */
export class PoolWatch {
  readonly machine: UpstreamHealthMachine;
  readonly #trust: TlsTrust;
  readonly #resolve: Resolve;
  readonly #changed: (change: HealthChange) => void;
  readonly #timer: NodeJS.Timeout;
  #plan: PoolPlan;
  /** When this process's event loop last lagged. A check that timed out meanwhile is repeated. */
  #lateAtMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  /** Throws LIMPET_TLS when the pool's certificates cannot be used. */
  constructor(plan: PoolPlan, resolve: Resolve, changed: (change: HealthChange) => void) {
    this.#plan = plan;
    this.#resolve = resolve;
    this.#trust = trustOf(plan);
    this.#changed = changed;
    this.machine = new UpstreamHealthMachine(plan, Math.random);
    this.#timer = setInterval(() => this.#lookUpAll(), lookUpMs);
    this.#lookUpAll();
  }

  get plan(): PoolPlan {
    return this.#plan;
  }

  close(): void {
    this.#isClosed = true;
    clearInterval(this.#timer);
  }

  /** Applies a plan that differs only in its upstreams or versions. */
  applyPlan(plan: PoolPlan): void {
    this.#plan = plan;
    this.step({ kind: 'upstreams', upstreams: plan.upstreams });
    this.#lookUpAll();
  }

  tick(lagMs: number): void {
    if (lagMs > lagMsMax) this.#lateAtMs = performance.now();
    this.step({ kind: 'tick' });
  }

  step(event: UpstreamHealthEvent): void {
    if (this.#isClosed) return;
    for (const effect of this.machine.step(event, performance.now())) {
      if (effect.kind === 'check') void this.#check(effect.upstream, effect.address);
      else this.#changed(effect);
    }
  }

  #lookUpAll(): void {
    for (const upstream of this.#plan.upstreams) void this.#lookUp(upstream);
  }

  async #lookUp({ name, url }: UpstreamPlan): Promise<void> {
    const found = await (upstreamSocketOf(url) === null ? this.#resolve(new URL(url)) : { addresses: [url] });
    this.step({ kind: 'resolved', upstream: name, ...found });
  }

  async #check(upstream: string, address: string): Promise<void> {
    let startedAtMs: number;
    let failure: CheckFailure | null;
    let isVoid: boolean;
    do {
      startedAtMs = performance.now();
      failure = await this.#ask(upstream, address);
      if (failure?.isUnasked) await pause(unaskedPauseMs, null, { ref: false });
      isVoid = failure?.isUnasked === true || (failure?.isLate === true && this.#lateAtMs > startedAtMs);
    } while (isVoid && !this.#isClosed);
    this.step({ kind: 'checked', upstream, address, why: failure?.why ?? null });
  }

  async #ask(upstream: string, address: string): Promise<CheckFailure | null> {
    const { check, upstreams } = this.#plan;
    const url = upstreams.find(({ name }) => name === upstream)?.url;
    // The upstream was removed meanwhile, so the result is not used.
    if (url === undefined) return null;
    const checked = { url, address, trust: this.#trust };
    if (check === null) return checkConnection(checked, connectSchedule.timeoutMs);
    return checkUpstream(checked, check);
  }
}
