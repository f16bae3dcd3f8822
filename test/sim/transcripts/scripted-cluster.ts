import { type NodeId, parseNodeId } from '@limpet/core';
import { encode } from '@limpet/session';
import type { SimBalancer } from '../cluster/balancer.ts';
import { Tab } from '../cluster/client.ts';
import { calmSettings, type SimSettings } from '../cluster/settings.ts';
import type { AppRequest } from '../cluster/wire.ts';
import type { Worker } from '../cluster/worker.ts';
import { World } from '../cluster/world.ts';
import { Rng } from '../machine/rng.ts';
import { isWhole } from '../seed.ts';

/** Virtual time that passes after each command, in milliseconds: enough for all messages, too short for most timers. */
const stepMs = 10;

export function nodeOf(name: string): NodeId {
  const node = parseNodeId(name);
  if (node === null) throw new Error(`${name} is no node`);
  return node;
}

/** A simulated cluster in which only a script makes requests and faults. */
export class ScriptedCluster {
  readonly world: World;
  readonly #users: number[] = [];

  constructor(settings: Partial<SimSettings>) {
    this.world = new World({ ...calmSettings, ...settings }, true);
  }

  async start(): Promise<void> {
    const { world } = this;
    world.start();
    await world.scheduler.run(10_000, () => isWhole(world));
    await this.pass(stepMs);
    for (const node of world.wanted) world.keptDown.add(node);
    world.log.take();
  }

  /** Throws when an invariant is violated. */
  async pass(ms = stepMs): Promise<void> {
    const { world } = this;
    await world.scheduler.run(world.scheduler.nowMs + ms, () => world.failure !== null);
    if (world.failure !== null) throw new Error([world.failure, ...world.log.take()].join('\n'));
  }

  worker(name: string): Worker {
    const worker = this.world.living.find(({ node }) => node === name);
    if (worker === undefined) throw new Error(`${name} does not run`);
    return worker;
  }

  /** A worker or a balancer. */
  peer(name: string): Worker | SimBalancer {
    return this.world.balancerOf(name) ?? this.worker(name);
  }

  /** Gives the user an empty session whose id ranks these nodes first. */
  signIn(user: number, nodes: readonly string[]): void {
    const { world } = this;
    const { engine, thread, address } = this.worker(nodes[0] ?? '');
    let id = engine.mint(null);
    while (world.rank(id, world.wanted).slice(0, nodes.length).join() !== nodes.join()) id = engine.mint(null);
    const [request, birth] = [world.requestId(), `u${user}`];
    const change = { set: new Map([['birth', encode('birth', birth)]]), remove: [] };
    world.as(thread, () => {
      void engine.commit(engine.create(id, request), request, {
        change,
        destroy: false,
        carries: [],
        answer: null,
        keyed: null,
        bury: null,
      });
      engine.close(id, request);
    });
    const body = {
      request,
      at: address,
      found: null,
      birth,
      log: [],
      other: [],
      count: 0,
      cookie: { kind: 'give', id },
    } as const;
    world.history.end(world.history.begin(user, readOf(birth)), { kind: 'answered', bodies: [body] }, request);
    this.#users.push(user);
  }

  request(user: number, ask: AppRequest, via: string): Tab {
    const tab = new Tab(this.world, user, `u${user}`, new Rng(1, user));
    tab.isOver = true;
    tab.ask(ask, this.world.balancerOf(via));
    return tab;
  }

  /** Every user reads the session once more, so that the invariants are checked against the final state. */
  async check(): Promise<void> {
    this.world.ledger.checkFiles();
    const tabs = this.#users.map((user) => this.request(user, readOf('check'), 'b1'));
    await this.pass();
    const failed = tabs.find(({ outcome }) => outcome?.kind !== 'answered');
    if (failed !== undefined) throw new Error(`${failed.name} is not served at the end`);
  }
}

const readOf = (tag: string): AppRequest => ({ kind: 'read', tag, method: 'GET', declared: false, workMs: 0 });
