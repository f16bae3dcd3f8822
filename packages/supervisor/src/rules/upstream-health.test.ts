import type { HealthCheck } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { connectSchedule } from './address-health.ts';
import {
  baseEjectionMs,
  ejectionMsMax,
  failuresMax,
  type UpstreamHealthEffect,
  type UpstreamHealthEvent,
  UpstreamHealthMachine,
  windowMs,
} from './upstream-health.ts';

const check: HealthCheck = {
  path: '/',
  status: '200',
  body: null,
  everyMs: 2_000,
  timeoutMs: 1_000,
  fall: 3,
  rise: 2,
};
const clean = { served: 0, errors: 0, broken: 0, late: 0, refused: 0 };

/** A pool of `count` upstreams n1, n2, … whose checks find what `sick` says. Time goes on in steps of 50 ms. */
class Pool {
  readonly machine: UpstreamHealthMachine;
  readonly sick = new Map<string, string>();
  readonly said: (UpstreamHealthEffect & { readonly atMs: number })[] = [];
  readonly checks: (readonly [upstream: string, atMs: number])[] = [];
  nowMs = 0;
  /** How long a failing check takes. */
  hangMs = 0;
  readonly #late: { readonly result: UpstreamHealthEvent; readonly atMs: number }[] = [];

  constructor(
    count: number,
    options: {
      check?: HealthCheck | null;
      slowStartMs?: number;
      random?: () => number;
    } = {},
  ) {
    const { check: chosen = check, slowStartMs = 0, random = () => 0.5 } = options;
    const names = Array.from({ length: count }, (_, index) => `n${index + 1}`);
    const upstreams = names.map((name) => ({ name, url: `http://${name}`, weight: 1, requestsMax: null }));
    this.machine = new UpstreamHealthMachine({ name: 'default', upstreams, check: chosen, slowStartMs }, random);
    for (const name of names) this.step({ kind: 'resolved', upstream: name, addresses: [`${name}:80`] });
  }

  step(event: UpstreamHealthEvent): void {
    for (const effect of this.machine.step(event, this.nowMs)) {
      if (effect.kind !== 'check') {
        this.said.push({ ...effect, atMs: this.nowMs });
        continue;
      }
      const { upstream, address } = effect;
      this.checks.push([upstream, this.nowMs]);
      const why = this.sick.get(address) ?? null;
      const result = { kind: 'checked', upstream, address, why } as const;
      if (why !== null && this.hangMs > 0) this.#late.push({ result, atMs: this.nowMs + this.hangMs });
      else this.step(result);
    }
  }

  see(upstream: string, seen: Partial<typeof clean>): void {
    this.step({ kind: 'observed', upstream, seen: { ...clean, ...seen } });
  }

  wait(ms: number): void {
    for (const end = this.nowMs + ms; this.nowMs < end;) {
      this.nowMs += 50;
      while ((this.#late[0]?.atMs ?? Number.POSITIVE_INFINITY) <= this.nowMs) {
        const { result } = this.#late.shift() ?? {};
        if (result !== undefined) this.step(result);
      }
      this.step({ kind: 'tick' });
    }
  }

  /** `up 1`, `down 1`, `up 0.3`: health and warmth. */
  look(upstream: string): string {
    const state = this.machine.states(this.nowMs).find(({ name }) => name === upstream);
    return `${state?.health} ${Number(state?.warmth.toFixed(2))}`;
  }

  get kinds(): readonly string[] {
    return this.said.map((effect) => `${effect.kind} ${effect.upstream}`);
  }
}

describe('upstream health: checks', () => {
  test('marks an upstream down after three failures in a row, and up after two successes', () => {
    const pool = new Pool(2);
    pool.sick.set('n2:80', 'status 503');
    pool.wait(4_000);
    expect(pool.look('n2')).toBe('up 1');
    pool.wait(2_000);
    expect(pool.look('n2')).toBe('down 1');
    expect(pool.said).toEqual([{ kind: 'down', upstream: 'n2', why: 'status 503', atMs: 6_000 }]);
    pool.sick.clear();
    pool.wait(2_000);
    expect(pool.look('n2')).toBe('down 1');
    pool.wait(2_000);
    expect(pool.kinds).toEqual(['down n2', 'up n2']);
  });

  test('marks a hanging upstream down as soon as one that refuses', () => {
    const pool = new Pool(1);
    pool.hangMs = 2_000;
    pool.sick.set('n1:80', 'late');
    pool.wait(2_000 + 3 * 2_000);
    expect(pool.said).toEqual([{ kind: 'down', upstream: 'n1', why: 'late', atMs: 8_000 }]);
  });

  test('restarts the count of failures after a success', () => {
    const pool = new Pool(1);
    for (let round = 0; round < 5; round++) {
      pool.sick.set('n1:80', 'status 503');
      pool.wait(4_000);
      pool.sick.clear();
      pool.wait(2_000);
    }
    expect(pool.said).toEqual([]);
  });

  test('marks an upstream down at once if its first check fails', () => {
    const pool = new Pool(1);
    pool.sick.set('n1:81', 'connection refused');
    pool.step({ kind: 'resolved', upstream: 'n1', addresses: ['n1:81'] });
    expect(pool.kinds).toEqual(['down n1']);
  });

  test('checks at once and faster after a balancer could not connect', () => {
    const pool = new Pool(2);
    pool.wait(500);
    pool.sick.set('n1:80', 'connection refused');
    pool.see('n1', { refused: 1 });
    pool.wait(1_000);
    expect(pool.said).toEqual([{ kind: 'down', upstream: 'n1', why: 'connection refused', atMs: 1_000 }]);
  });

  test('returns to the usual interval when the check can connect', () => {
    const pool = new Pool(1);
    pool.wait(500);
    pool.see('n1', { refused: 1 });
    pool.wait(2_500);
    expect(pool.checks.map(([, atMs]) => atMs)).toEqual([0, 500, 2_500]);
    expect(pool.look('n1')).toBe('up 1');
  });

  test('spreads the checks of upstreams that began together', () => {
    let draws = 0;
    const pool = new Pool(2, { random: () => (draws++ % 2 === 0 ? 0 : 1) });
    pool.wait(2_500);
    expect(pool.checks).toEqual([
      ['n1', 0],
      ['n2', 0],
      ['n1', 1_800],
      ['n2', 2_200],
    ]);
  });

  test('checks a pool without health checks only while balancers cannot connect', () => {
    const pool = new Pool(2, { check: null });
    pool.wait(10_000);
    expect(pool.checks).toEqual([]);
    pool.sick.set('n1:80', 'connection refused');
    pool.see('n1', { refused: 1 });
    pool.wait(500);
    expect(pool.look('n1')).toBe('down 1');
    pool.sick.clear();
    pool.wait(connectSchedule.everyMs);
    expect(pool.look('n1')).toBe('up 1');
    const asked = pool.checks.length;
    pool.wait(10_000);
    expect(pool.checks.length).toBe(asked);
  });
});

describe('upstream health: names', () => {
  test('checks and uses a new address, and drops one that is gone', () => {
    const pool = new Pool(1);
    pool.step({ kind: 'resolved', upstream: 'n1', addresses: ['n1:80', '10.0.0.2:80'] });
    expect(pool.machine.states(0)[0]?.addresses).toEqual(['n1:80', '10.0.0.2:80']);
    pool.step({ kind: 'resolved', upstream: 'n1', addresses: ['10.0.0.2:80'] });
    expect(pool.machine.states(0)[0]?.addresses).toEqual(['10.0.0.2:80']);
    expect(pool.said).toEqual([]);
  });

  test('keeps the addresses when the name cannot be resolved', () => {
    const pool = new Pool(1);
    pool.step({ kind: 'resolved', upstream: 'n1', why: 'no answer' });
    expect(pool.machine.states(0)[0]).toMatchObject({ health: 'up', addresses: ['n1:80'] });
  });

  test('starts an added upstream slowly, and keeps the state of the others', () => {
    const pool = new Pool(2, { slowStartMs: 10_000 });
    pool.sick.set('n2:80', 'late');
    pool.wait(6_000);
    const upstreams = ['n2', 'n3'].map((name) => ({ name, url: `http://${name}`, weight: 1, requestsMax: null }));
    pool.step({ kind: 'upstreams', upstreams });
    expect([pool.look('n1'), pool.look('n2'), pool.look('n3')]).toEqual(['undefined NaN', 'down 1', 'up 0.1']);
  });

  test('serves from one address while the other is down, and is down when both are', () => {
    const pool = new Pool(1);
    pool.step({ kind: 'resolved', upstream: 'n1', addresses: ['a:80', 'b:80'] });
    pool.sick.set('a:80', 'late');
    pool.wait(6_000);
    expect(pool.machine.states(0)[0]).toMatchObject({ health: 'up', addresses: ['b:80'] });
    pool.sick.set('b:80', 'late');
    pool.wait(6_000);
    expect(pool.machine.states(0)[0]).toMatchObject({ health: 'down', addresses: ['a:80', 'b:80'] });
  });

  test('marks a name without addresses as down, and is known once every name was resolved', () => {
    const upstreams = [{ name: 'n1', url: 'http://a', weight: 1, requestsMax: null }];
    const machine = new UpstreamHealthMachine({ name: 'default', upstreams, check, slowStartMs: 0 }, () => 0);
    expect(machine.isKnown).toBe(false);
    expect(machine.step({ kind: 'resolved', upstream: 'n1', why: 'no such name' }, 0)).toEqual([
      { kind: 'down', upstream: 'n1', why: 'no such name' },
    ]);
    expect(machine.isKnown).toBe(true);
  });
});

describe('upstream health: failed requests', () => {
  const failing = { errors: failuresMax - 1, broken: 1 };

  test('ejects an upstream that fails most requests, and keeps it up for its own users', () => {
    const pool = new Pool(2);
    pool.see('n1', failing);
    expect(pool.look('n1')).toBe('up 0');
    expect(pool.said).toMatchObject([
      { kind: 'ejected', upstream: 'n1', why: '5 of the last 5 requests failed', forMs: baseEjectionMs },
    ]);
    pool.wait(baseEjectionMs);
    expect(pool.look('n1')).toBe('up 1');
    expect(pool.kinds).toEqual(['ejected n1', 'readmitted n1']);
  });

  test('keeps an upstream with too few failures, or as many successes', () => {
    const pool = new Pool(4);
    pool.see('n1', { errors: failuresMax - 1 });
    pool.see('n2', { errors: 50, served: 50 });
    pool.see('n3', { errors: failuresMax - 1 });
    pool.wait(windowMs);
    pool.see('n3', { errors: 1 });
    expect(pool.said).toEqual([]);
  });

  test('doubles the ejection time up to a limit, and resets it after a healthy period', () => {
    const pool = new Pool(2, { check: null });
    const putOut = (): number => {
      pool.see('n1', failing);
      const effect = pool.said.at(-1);
      const forMs = effect?.kind === 'ejected' ? effect.forMs : 0;
      pool.wait(forMs);
      return forMs / 1_000;
    };
    expect(Array.from({ length: 7 }, putOut)).toEqual([10, 20, 40, 80, 160, 300, 300]);
    pool.wait(ejectionMsMax);
    expect(putOut()).toBe(10);
  });

  test('ejects at most half of the pool', () => {
    const pool = new Pool(5);
    for (const name of ['n1', 'n2', 'n3', 'n4']) pool.see(name, failing);
    expect(pool.kinds).toEqual(['ejected n1', 'ejected n2']);
  });

  test('does not eject the last upstream that takes new clients', () => {
    const alone = new Pool(1);
    alone.see('n1', failing);
    const drained = new Pool(2);
    drained.step({ kind: 'want', upstream: 'n2', mode: 'drain' });
    drained.see('n1', failing);
    expect([...alone.said, ...drained.said]).toEqual([]);
  });
});

describe('upstream health: slow start', () => {
  test('raises the share in steps after a recovery, but not at the start', () => {
    const pool = new Pool(2, { slowStartMs: 10_000 });
    expect(pool.look('n1')).toBe('up 1');
    pool.sick.set('n1:80', 'late');
    pool.wait(6_000);
    pool.sick.clear();
    pool.wait(4_000);
    expect(pool.look('n1')).toBe('up 0.1');
    pool.wait(5_000);
    expect(pool.look('n1')).toBe('up 0.6');
    pool.wait(5_000);
    expect(pool.look('n1')).toBe('up 1');
  });

  test('starts slowly after being off, but not after a drain', () => {
    const pool = new Pool(2, { slowStartMs: 10_000 });
    pool.step({ kind: 'want', upstream: 'n1', mode: 'drain' });
    pool.step({ kind: 'want', upstream: 'n1', mode: 'serve' });
    expect(pool.look('n1')).toBe('up 1');
    pool.step({ kind: 'want', upstream: 'n1', mode: 'off' });
    pool.step({ kind: 'want', upstream: 'n1', mode: 'serve' });
    expect(pool.look('n1')).toBe('up 0.1');
  });
});
