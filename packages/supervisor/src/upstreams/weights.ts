import type { PoolPlan } from '@limpet/config';
import { upstreamWeightMax } from '@limpet/core';
import { readJson, saveJson } from '../base/files.ts';

interface StoredWeight {
  readonly pool: string;
  readonly name: string;
  readonly weight: number;
  /** The weight in the configuration at that time. */
  readonly configured: number;
}

export const isUpstreamWeight = (value: unknown): boolean =>
  typeof value === 'number' && value >= 0 && value <= upstreamWeightMax;

/** The weights set by `limpet weight`, on disk for the next supervisor. Each applies until the configured weight changes. */
export class UpstreamWeights {
  readonly #path: string;
  readonly #warn: (why: string) => void;
  #all: readonly StoredWeight[];
  #plans: readonly PoolPlan[] = [];

  constructor(path: string, warn: (why: string) => void) {
    this.#path = path;
    this.#warn = warn;
    const content = readJson(path);
    this.#all = Array.isArray(content) ? content.filter((one) => isUpstreamWeight(one?.weight)) : [];
  }

  /** Takes the configured pools, and returns them with the weights in effect. */
  applyPools(plans: readonly PoolPlan[]): readonly PoolPlan[] {
    this.#plans = plans;
    const valid = this.#all.filter(({ pool, name, configured }) => configured === this.#configured(pool, name));
    if (valid.length < this.#all.length) this.#save(valid);
    return plans.map((plan) => ({
      ...plan,
      upstreams: plan.upstreams.map((one) => ({ ...one, weight: this.find(plan.name, one.name) ?? one.weight })),
    }));
  }

  /** Undefined if the configured weight applies. */
  find(pool: string, name: string): number | undefined {
    return this.#all.find((one) => one.pool === pool && one.name === name)?.weight;
  }

  set(pool: string, name: string, weight: number): void {
    const others = this.#all.filter((one) => one.pool !== pool || one.name !== name);
    const configured = this.#configured(pool, name) ?? weight;
    this.#save(weight === configured ? others : [...others, { pool, name, weight, configured }]);
  }

  #configured(pool: string, name: string): number | undefined {
    return this.#plans.find((plan) => plan.name === pool)?.upstreams.find((one) => one.name === name)?.weight;
  }

  #save(all: readonly StoredWeight[]): void {
    this.#all = all;
    const failure = 'the weights of the upstreams cannot be saved, so a later supervisor will not restore them';
    saveJson(this.#path, all, failure, this.#warn);
  }
}
