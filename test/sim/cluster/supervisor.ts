import {
  beatMs,
  compareViews,
  type Death,
  type FromSupervisor,
  formatAddress,
  formatViewNumber,
  type HealthEffect,
  type HealthEvent,
  HealthMachine,
  hasMember,
  Membership,
  type MembershipEffect,
  type MembershipEvent,
  type NodeId,
  parseNodeId,
  type ToSupervisor,
  type View,
  type ViewNumber,
} from '@limpet/core';
import { type OrphanProcess, type ReattachmentEffect, ReattachmentMachine } from '@limpet/supervisor';
import type { LinkAcceptor } from '../machine/link.ts';
import type { Process } from '../machine/process.ts';
import { Thread } from '../machine/scheduler.ts';
import { ViewLog } from './views.ts';
import type { World } from './world.ts';

/** What the supervisor knows of one incarnation. */
interface SupervisedProcess {
  readonly node: NodeId;
  readonly incarnation: number;
  listening: boolean;
  ready: boolean;
  /** Told to end after a drain. */
  stopped: boolean;
}

interface SimPeer {
  readonly role: string;
  readonly name: string;
  readonly incarnation: number;
  readonly send: (message: FromSupervisor) => void;
  /** The newest view it has, or was sent. */
  seen: ViewNumber | null;
}

const membershipTickMs = 250;

/** One life of the supervisor: feeds the membership, health and reattachment machines and performs what they say. */
export class Supervisor {
  readonly world: World;
  readonly process: Process;
  readonly thread: Thread;
  readonly term: number;
  membership: Membership | null = null;
  reattachment: ReattachmentMachine | null = null;
  readonly #health = new HealthMachine({ hangKillMs: 4_000 });
  readonly #lives = new Map<string, SupervisedProcess>();
  readonly #peers = new Set<SimPeer>();
  readonly #views: ViewLog;
  /** Deaths proven while the reattachment is not over. */
  readonly #early: Death[] = [];
  readonly #queue: MembershipEffect[] = [];
  #isPerforming = false;
  settled: { readonly view: ViewNumber; readonly whole: boolean } | null = null;
  #tickedAt = 0;

  constructor(world: World, process: Process) {
    this.world = world;
    this.process = process;
    this.thread = new Thread(process.name, process, false);
    const { disk, settings } = world;
    disk.term += 1;
    this.term = disk.term;
    const processes = world.leftProcesses();
    if (world.living.length === 0) world.fileSystem.retire(this.term);
    this.#views = new ViewLog(processes.length === 0 ? [] : disk.views);
    if (processes.length === 0) {
      const { copies } = settings;
      this.membership = new Membership({ term: this.term, copies, keyId: 1, wanted: world.wanted, inherited: null });
      this.#begin();
    } else {
      for (const left of processes) this.#noteLeft(left);
      this.reattachment = new ReattachmentMachine(
        { term: this.term, newest: disk.newest, processes },
        world.scheduler.nowMs,
      );
      this.#stepReattachment({ kind: 'tick' });
    }
    world.scheduler.every(membershipTickMs, this.thread, () => this.membershipStep({ kind: 'tick' }));
    this.#tickedAt = world.scheduler.nowMs;
    world.scheduler.every(beatMs, this.thread, () => {
      const { nowMs } = world.scheduler;
      const lagMs = nowMs - this.#tickedAt - beatMs;
      this.#tickedAt = nowMs;
      this.#stepReattachment({ kind: 'tick' });
      for (const { node, incarnation } of this.#health.silent(nowMs)) {
        const isStopped = world.workers.get(formatAddress({ id: node, incarnation }))?.process.isStopped === true;
        this.healthStep({ kind: 'observed', node, incarnation, isStopped, inspected: false });
      }
      this.healthStep({ kind: 'tick', lagMs });
    });
  }

  get view(): View | null {
    return this.membership?.view ?? null;
  }

  /** A worker or a balancer has dialled. */
  listen(): LinkAcceptor<ToSupervisor, FromSupervisor> {
    let peer: SimPeer | null = null;
    let hello: (ToSupervisor & { readonly kind: 'hello' }) | null = null;
    let respond: (message: FromSupervisor) => void = () => {};
    return {
      accepted: (send) => {
        respond = send;
      },
      message: (message) => {
        if (message.kind === 'hello') {
          hello = message;
          peer = this.#admit(message, respond);
        } else if (hello !== null) this.#take(hello, message);
      },
      close: () => {
        if (peer !== null) this.#peers.delete(peer);
      },
    };
  }

  #admit(hello: ToSupervisor & { readonly kind: 'hello' }, send: (message: FromSupervisor) => void): SimPeer | null {
    const { role, name, incarnation } = hello;
    const peer: SimPeer = { role, name, incarnation, send, seen: hello.seen };
    this.#peers.add(peer);
    // While it takes over, it only listens.
    if (this.membership !== null && !this.#catchUp(peer)) return null;
    if (this.settled !== null) send({ kind: 'settled', ...this.settled });
    if (role === 'balancer') this.#tellSuspects(peer);
    if (this.#lifeOf(name, incarnation)?.stopped) send({ kind: 'stop', graceMs: 5_000 });
    this.#stepReattachment({ kind: 'greeted', name, incarnation, view: hello.seen });
    return peer;
  }

  /** Sends what it has not seen; false: it is too far behind, and its next incarnation joins anew. */
  #catchUp(peer: SimPeer): boolean {
    const missed = this.#views.missedSince(peer.seen);
    if (missed === null) {
      this.#peers.delete(peer);
      this.world.killByDecision(`${peer.name}.${peer.incarnation}`, 'too far behind');
      return false;
    }
    if (missed.views.length > 0) peer.send(missed);
    peer.seen = missed.views.at(-1) ?? peer.seen;
    return true;
  }

  #reportLoad(node: NodeId): void {
    const { view, world } = this;
    if (view === null || !world.settings.isBusy) return;
    this.membershipStep({ kind: 'traffic', requests: 100 });
    if (view.slowStart === undefined) return;
    const busy = world.rng.between(0, 0.5);
    this.membershipStep({ kind: 'load', node, view, busy });
  }

  #take({ name, incarnation }: ToSupervisor & { readonly kind: 'hello' }, message: ToSupervisor): void {
    const node = parseNodeId(name);
    const life = this.#lifeOf(name, incarnation);
    switch (message.kind) {
      case 'ready':
        if (life !== null) life.listening = true;
        this.#checkReady(life);
        return;
      case 'done':
        if (node !== null) this.membershipStep({ kind: 'done', view: message.view, node, incarnation });
        return;
      case 'beat':
        if (node !== null) this.healthStep({ kind: 'beat', inspected: message.inspected, node, incarnation });
        if (node !== null) this.#reportLoad(node);
        return;
      case 'reset':
        this.world.lookAt(formatAddress({ id: message.node, incarnation: message.incarnation }));
        return;
      default:
        return;
    }
  }

  /** It has been started by this supervisor. */
  started(node: NodeId, incarnation: number): void {
    this.#note(node, incarnation);
  }

  /** It has not been told that this incarnation is dead. */
  knows(address: string): boolean {
    return this.#lives.has(address);
  }

  #note(node: NodeId, incarnation: number): SupervisedProcess {
    const life: SupervisedProcess = { node, incarnation, listening: false, ready: false, stopped: false };
    this.#lives.set(formatAddress({ id: node, incarnation }), life);
    return life;
  }

  #noteLeft({ role, name, incarnation }: OrphanProcess): void {
    const node = parseNodeId(name);
    if (role === 'worker' && node !== null) this.#note(node, incarnation);
  }

  #lifeOf(name: string, incarnation: number): SupervisedProcess | null {
    return this.#lives.get(`${name}.${incarnation}`) ?? null;
  }

  #checkReady(life: SupervisedProcess | null): void {
    if (life === null || life.ready || !life.listening) return;
    if (this.membership === null) return;
    life.ready = true;
    const { node, incarnation } = life;
    const ready = { kind: 'ready', node, incarnation, versionSlot: this.world.versionSlotOf(node) } as const;
    this.healthStep(ready);
    const { view } = this;
    // A member that was inherited is where it belongs.
    if (view === null || !hasMember(view, node, incarnation)) this.membershipStep(ready);
  }

  /** Proven dead. */
  died(node: NodeId, incarnation: number, end: Process['end']): void {
    const address = formatAddress({ id: node, incarnation });
    const life = this.#lives.get(address);
    if (life === undefined || end === null) return;
    this.#lives.delete(address);
    const death: Death = { node, incarnation, ...end };
    if (this.reattachment !== null) {
      this.#early.push(death);
      this.#stepReattachment({ kind: 'died', name: node, incarnation });
      return;
    }
    const ended = life.stopped ? ({ kind: 'left', node, incarnation } as const) : ({ kind: 'died', death } as const);
    this.healthStep(ended);
    this.membershipStep(ended);
  }

  // ——— Reattachment ———

  #stepReattachment(event: Parameters<ReattachmentMachine['step']>[0]): void {
    const { reattachment } = this;
    if (reattachment === null) return;
    for (const effect of reattachment.step(event, this.world.scheduler.nowMs)) this.#performReattachment(effect);
  }

  #performReattachment(effect: ReattachmentEffect): void {
    switch (effect.kind) {
      case 'learned': {
        const { view } = effect;
        this.#views.learn(view);
        this.world.disk.write(this.#views.entries);
        return;
      }
      case 'kill':
        this.world.killByDecision(`${effect.name}.${effect.incarnation}`, 'silent at a reattachment');
        return;
      case 'begin': {
        this.reattachment = null;
        const { term, inherited, dead } = effect;
        const { settings, wanted } = this.world;
        const ahead = [...this.#peers].find(
          ({ seen }) => seen !== null && inherited !== null && compareViews(seen, inherited) > 0,
        );
        if (ahead !== undefined)
          this.world.fail('views', `term ${term} builds on an older view than ${ahead.name} has`);
        this.membership = new Membership({ term, copies: settings.copies, keyId: 1, wanted, inherited });
        this.world.disk.term = Math.max(this.world.disk.term, term);
        const deaths = dead.map(
          ({ id, incarnation }): Death =>
            this.#early.find((death) => death.node === id && death.incarnation === incarnation) ?? {
              node: id,
              incarnation,
              cause: 'unknown',
              how: 'unknown',
              running: null,
            },
        );
        for (const peer of this.#peers) this.#catchUp(peer);
        // Whoever is silent from the start is silent all the same: cluster/reattachment/reattachment.ts.
        for (const { node, incarnation } of this.#lives.values()) {
          const isMember = inherited !== null && hasMember(inherited, node, incarnation);
          if (isMember) this.healthStep({ kind: 'ready', node, incarnation });
        }
        if (inherited !== null) this.membershipStep({ kind: 'inherited', dead: deaths });
        this.#begin();
      }
    }
  }

  /** Applies the desired state, and starts the workers that are missing. */
  #begin(): void {
    const { world } = this;
    for (const node of world.allNodes) this.membershipStep({ kind: world.out.has(node) ? 'drain' : 'undrain', node });
    if (world.homing !== null) this.membershipStep({ kind: 'rules', rules: world.homing });
    for (const life of this.#lives.values()) this.#checkReady(life);
    world.startMissing(this);
  }

  // ——— Membership ———

  membershipStep(event: MembershipEvent): void {
    const { membership, world } = this;
    if (membership === null || !this.process.isAlive) return;
    this.#queue.push(...membership.step(event, world.scheduler.nowMs));
    if (!this.#isPerforming) this.#performNext();
  }

  /** One effect after the other: a view is on disk before anyone sees it, and this loop stands still until it is. */
  #performNext(): void {
    const effect = this.#queue.shift();
    this.#isPerforming = effect !== undefined;
    if (effect === undefined) return;
    const { world } = this;
    switch (effect.kind) {
      case 'publish': {
        this.settled = null;
        this.thread.block();
        world.scheduler.at(world.disk.delayMs, null, () => {
          if (!this.process.isAlive) return;
          this.#published(effect.view, effect.deaths);
          this.thread.unblock();
          world.scheduler.wake(this.thread);
          this.#performNext();
        });
        return;
      }
      case 'settled': {
        const { term, number } = effect.view;
        this.settled = { view: { term, number }, whole: effect.whole };
        world.log.line('supervisor', `view ${formatViewNumber(effect.view)} is settled`);
        this.#broadcast({ kind: 'settled', ...this.settled });
        break;
      }
      case 'drained':
        this.#stop(effect.node, effect.incarnation);
        break;
      case 'refused':
        world.out.delete(effect.node);
        break;
    }
    this.#performNext();
  }

  #published(view: View, deaths: readonly Death[]): void {
    const { world } = this;
    const before = this.#views.newest;
    this.#views.push({ view, deaths });
    if (!world.disk.write(this.#views.entries)) world.watch.unwritten(view);
    world.published(view, before, deaths);
    this.healthStep({ kind: 'view', view });
    this.#broadcast({ kind: 'views', views: [view], deaths });
  }

  #stop(node: NodeId, incarnation: number): void {
    const life = this.#lifeOf(node, incarnation);
    if (life === null) return;
    life.stopped = true;
    const worker = this.world.workers.get(formatAddress({ id: node, incarnation }));
    this.world.aim?.sees('drained', worker ?? null);
    for (const peer of this.#peers)
      if (peer.role === 'app' && peer.name === node) peer.send({ kind: 'stop', graceMs: 5_000 });
  }

  #broadcast(message: FromSupervisor): void {
    for (const peer of this.#peers) {
      peer.send(message);
      if (message.kind === 'views') peer.seen = message.views.at(-1) ?? peer.seen;
    }
  }

  // ——— Health ———

  healthStep(event: HealthEvent): void {
    const effects = this.#health.step(event, this.world.scheduler.nowMs);
    for (const effect of effects) this.#performHealth(effect);
  }

  #performHealth(effect: HealthEffect): void {
    if (effect.kind === 'kill') {
      const address = formatAddress({ id: effect.node, incarnation: effect.incarnation });
      this.world.killByDecision(address, effect.clock === 'loop' ? 'blocked' : 'stopped');
    }
    if (effect.kind === 'spared') this.world.log.line('supervisor', `does not kill ${effect.node} (${effect.guard})`);
    if (effect.kind === 'suspect') this.world.log.line('supervisor', `suspects ${effect.node}`);
    if (effect.kind !== 'suspect' && effect.kind !== 'cleared') return;
    for (const peer of this.#peers) if (peer.role === 'balancer') this.#tellSuspects(peer);
  }

  #tellSuspects(peer: SimPeer): void {
    const suspects = this.#health.suspects(this.world.scheduler.nowMs);
    peer.send({ kind: 'suspects', members: suspects.map(({ node: id, incarnation }) => ({ id, incarnation })) });
  }
}
