import type { RequestId } from '@limpet/core';
import type { Rng } from '../machine/rng.ts';
import type { SimBalancer } from './balancer.ts';
import { never } from './settings.ts';
import type { AppRequest, ClientOutcome, RequestKind } from './wire.ts';
import type { World } from './world.ts';

/** How often a visitor does what. */
export const kinds: Readonly<Record<RequestKind, number>> = {
  read: 24,
  bare: 3,
  append: 24,
  other: 14,
  appendTwice: 8,
  put: 5,
  save: 6,
  stream: 5,
  renew: 3,
  regenerate: 1.5,
  destroy: 1.5,
  crash: 0.6,
};

export const methodOf = (kind: RequestKind): AppRequest['method'] =>
  kind === 'read' || kind === 'bare' ? 'GET' : kind === 'put' ? 'PUT' : 'POST';

/** The share of requests that are of the kind an aim wants, where it wants one. */
const wantedShare = 0.3;
/** How many handlers do not wait for anything, and how many work for long. */
const usualWork = { none: 0.4, long: 0.04 };
/** Where sessions are to move while requests run. */
const spanningWork = { none: 0.1, long: 0.15 };

/** One tab of a user's browser: one request after the other, with the cookie that all its tabs share. */
export class Tab {
  readonly #world: World;
  readonly #user: number;
  readonly #name: string;
  readonly #rng: Rng;
  readonly #thinkMs: number;
  #made = 0;
  /** Since when its request is under way, null between two. */
  busySinceMs: number | null = null;
  /** What came of its last request. */
  outcome: ClientOutcome | null = null;
  isOver = false;

  constructor(world: World, user: number, name: string, rng: Rng) {
    this.#world = world;
    this.#user = user;
    this.#name = name;
    this.#rng = rng;
    this.#thinkMs = rng.pick([5, 15, 40]);
  }

  get name(): string {
    return this.#name;
  }

  /** A balancer may have had enough of the like. */
  mayBeRefused(ask: AppRequest): boolean {
    const session = this.#world.history.cookieOf(this.#user);
    return this.#world.balancers.some((balancer) => balancer.refuses(ask, session));
  }

  /** Makes random requests until `isOver`. */
  think(): void {
    this.#world.scheduler.at(this.#rng.between(0, 2 * this.#thinkMs), null, () => {
      if (this.isOver) return;
      this.ask(this.#draw());
    });
  }

  /**
   * Where sessions end by themselves, one user only reads once there is a session: it lives by uses that no write tells
   * of, and must still live after a death.
   */
  get #onlyReads(): boolean {
    const { settings, history } = this.#world;
    return settings.idleMs < never && this.#user === 1 && history.cookieOf(this.#user) !== null;
  }

  #draw(): AppRequest {
    const rng = this.#rng;
    const { aim } = this.#world;
    const drawn = rng.weighted(kinds);
    const wanted = rng.chance(wantedShare) ? (aim?.wantsAsk ?? null) : null;
    const kind = this.#onlyReads ? 'read' : (wanted ?? drawn);
    this.#made += 1;
    const tag = `${this.#name}${this.#made}`;
    const method = methodOf(kind);
    const work = aim?.wantsMoves ? spanningWork : usualWork;
    const long = rng.chance(work.long) ? rng.between(300, 2_600) : rng.between(2, 120);
    return {
      kind,
      tag,
      method,
      declared: method === 'POST' && rng.chance(wanted === null ? 0.25 : 0.75),
      workMs: rng.chance(work.none) ? 0 : long,
    };
  }

  /** Makes the request now. */
  ask(ask: AppRequest, via: SimBalancer | null = null): void {
    const world = this.#world;
    const { balancers } = world;
    const balancer = via ?? balancers[this.#rng.int(balancers.length)];
    if (!balancer?.isListening) {
      // Refused by the kernel, or the port's queue waits for a balancer: the browser tries again.
      world.scheduler.at(10, null, () => (this.isOver ? undefined : this.ask(ask)));
      return;
    }
    const { history, scheduler, network } = world;
    this.busySinceMs = scheduler.nowMs;
    const operation = history.begin(this.#user, ask);
    world.log.line(this.#name, `sends ${ask.tag} (${ask.method} ${ask.kind}) to ${balancer.name}`);
    let isOver = false;
    const end = (outcome: ClientOutcome, request: RequestId | null) => {
      if (isOver) return;
      isOver = true;
      this.busySinceMs = null;
      this.outcome = outcome;
      world.log.line(this.#name, () => `${ask.tag} ${describe(outcome)}`);
      history.end(operation, outcome, request ?? ('' as RequestId));
      this.think();
    };
    const back = (outcome: ClientOutcome, request: RequestId | null) =>
      scheduler.at(network.delay(), null, () => end(outcome, request));
    balancer.process.whenDead(() => isOver || back({ kind: 'broken', bodies: [] }, null));
    scheduler.at(network.delay(), balancer.thread, () => {
      balancer.take(ask, operation.presented, (outcome, request) => back(outcome, request));
    });
  }
}

function describe(outcome: ClientOutcome): string {
  if (outcome.kind === 'refused') return `fails: ${outcome.outcome}`;
  const shown = outcome.bodies.map(({ birth, log, other }) =>
    birth === null
      ? ': no session'
      : `: log [${log.join(' ')}]${other.length === 0 ? '' : `, other [${other.join(' ')}]`}`,
  );
  return `is ${outcome.kind}${shown.at(-1) ?? ''}`;
}
