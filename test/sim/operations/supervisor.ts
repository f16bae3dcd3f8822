import { type Death, hasMember, type JudgedStatus, unreachable } from '@limpet/core';
import {
  type AppVersion,
  describeOperations,
  describeOutlook,
  type OperationEffect,
  type OperationEvent,
  type OperationFacts,
  OperationMachine,
  operationTickMs,
  type WorkerState,
} from '@limpet/supervisor';
import { Process } from '../machine/process.ts';
import { type ScheduledEvent, Thread } from '../machine/scheduler.ts';
import { checkEffect } from './checks.ts';
import { ModelJobs } from './jobs.ts';
import { ModelWorker, type WorkerReport } from './worker.ts';
import type { OperationsWorld } from './world.ts';

const reasonOf = (text: string) => ({ text, open: text });

/** One life of the supervisor. It runs the product's `OperationMachine`, and performs the effects on model workers. */
export class OperationsSupervisor {
  readonly process: Process;
  readonly thread: Thread;
  readonly machine: OperationMachine;
  readonly jobs: ModelJobs;
  /** It is killed when it has performed so many more effects, so also between those of one step. */
  effectsLeft = Number.POSITIVE_INFINITY;
  readonly #world: OperationsWorld;
  readonly #workers = new Map<WorkerState, ModelWorker>();
  readonly #queue: OperationEffect[] = [];
  #due: ScheduledEvent | null = null;
  #trial: ScheduledEvent | null = null;
  #hasServed = false;

  constructor(world: OperationsWorld) {
    const { disk, settings } = world;
    this.#world = world;
    disk.term += 1;
    this.process = new Process(`supervisor.${disk.term}`);
    this.thread = new Thread(this.process.name, this.process, false);
    // With a repository, a single node may have a canary.
    const stores = { hasSessionLog: true, hasRepository: true };
    this.machine = new OperationMachine({ ...settings, copies: 2, keyId: 1, ...stores }, disk.desired);
    this.jobs = new ModelJobs(world, this);
    this.process.whenDead(() => {
      for (const worker of world.workers) worker.link = null;
    });
    world.log.line('supervisor', `begins term ${disk.term}`);
    const inherited = disk.view;
    this.step({ kind: 'begin', term: disk.term, inherited });
    if (disk.term > 1) this.#reattach();
    this.jobs.open(disk.term > 1);
    this.step({ kind: 'start' });
    world.scheduler.every(operationTickMs, this.thread, () => {
      this.step({ kind: 'tick' });
      this.jobs.step({ kind: 'tick' });
    });
  }

  /** As in cluster/reattachment/reattachment.ts. */
  #reattach(): void {
    const world = this.#world;
    const { view } = world.disk;
    for (const worker of world.workers) if (!worker.isConnected) worker.process.kill();
    world.workers = world.workers.filter(({ process }) => process.isAlive);
    for (const worker of world.workers) {
      const { node, incarnation } = worker;
      const member = view !== null && hasMember(view, node, incarnation) ? (view.members[node] ?? null) : null;
      this.step({ kind: 'inherit', node, incarnation, member });
      const state = this.machine.state.slotOf(node).worker;
      if (state !== null) this.#attach(state, worker);
    }
    for (const worker of world.workers) worker.link?.({ kind: 'connected' });
    const dead = Object.values(view?.members ?? {})
      .filter(({ id, incarnation }) => !world.workers.some((one) => one.node === id && one.incarnation === incarnation))
      .map(({ id: node, incarnation }): Death => ({ node, incarnation, cause: 'unknown', how: '', running: null }));
    if (view !== null) this.step({ kind: 'inherited', dead });
    this.step({ kind: 'resume' });
    // Workers repeat their reports after the welcome.
    for (const worker of world.workers)
      this.#after(1, 5, () => {
        if (worker.readyAtMs !== null) worker.link?.({ kind: 'ready' });
        if (worker.hasClosedServer) worker.link?.({ kind: 'closed' });
      });
  }

  step(event: OperationEvent): readonly OperationEffect[] {
    if (!this.process.isAlive) return [];
    const { scheduler, nowMs } = this.#world;
    const effects = this.machine.step(event, nowMs, this.#readFacts());
    this.#queue.push(...effects);
    for (let next = this.#queue.shift(); next !== undefined && this.process.isAlive; next = this.#queue.shift()) {
      checkEffect(this.#world, next);
      this.#perform(next);
      if (--this.effectsLeft === 0) this.kill();
    }
    const { dueAtMs } = this.machine;
    if (this.#due !== null) this.#due.isOff = true;
    // A timer is never early.
    this.#due =
      dueAtMs === null ? null : scheduler.at(dueAtMs - nowMs + 0.5, this.thread, () => this.step({ kind: 'due' }));
    return effects;
  }

  kill(): void {
    this.#world.trouble('supervisor', 'is killed');
    this.#world.count('supervisors killed during operations');
    this.process.kill();
  }

  /** What `limpet status` would show. */
  get status(): JudgedStatus {
    const { state } = this.machine;
    const nodes = state.slots.map((slot) => ({
      ...describeOutlook(state, slot),
      pid: slot.worker && this.#workers.has(slot.worker) ? 1 : null,
      reason: slot.reason?.text ?? null,
    }));
    return { ...describeOperations(state, 'text'), versions: state.desired.now.versions, nodes };
  }

  #readFacts(): OperationFacts {
    const world = this.#world;
    const { nowMs, settings } = world;
    const serving = (name: string): readonly ModelWorker[] =>
      world.inRing.filter(({ version, readyAtMs }) => version.name === name && nowMs - (readyAtMs ?? nowMs) > 1_000);
    const isFailing = ({ build }: ModelWorker): boolean => build === 'fails' && !world.isHealed;
    const verdictOf: OperationFacts['judge']['verdictOf'] = ({ name, errorsMax }) =>
      errorsMax !== null && serving(name).some(isFailing)
        ? { kind: 'fail', why: reasonOf('its requests fail') }
        : { kind: 'pass' };
    return {
      epochMs: nowMs,
      isEnding: false,
      isEveryNodeSuspect: () => false,
      lastIncarnationOf: (node) => world.disk.incarnations.get(node) ?? 0,
      isIdle: () => !settings.isBusy,
      firstResponsesOf: (state) => {
        const worker = this.#workers.get(state);
        if (worker !== undefined && isFailing(worker)) return reasonOf('it responds with status 5xx');
        return settings.isBusy && nowMs - (state.readyAt ?? nowMs) < 2_200 ? 'unheard' : 'serving';
      },
      fileOf: ({ folder = 'app' }) => `${folder}/app.js`,
      hasJobs: this.jobs.machine.hasContinuous,
      hasSessions: () => world.hasSessions,
      requestsOf: (name) => ({ requests: serving(name).length, clientErrors: 0, errors: 0 }),
      judge: { verdictOf },
    };
  }

  #perform(effect: OperationEffect): void {
    const world = this.#world;
    const { disk, log } = world;
    const worker = 'worker' in effect ? this.#workers.get(effect.worker) : undefined;
    switch (effect.kind) {
      case 'store':
        disk.desired = effect.desired;
        this.jobs.step({ kind: 'tick' });
        break;
      case 'publish': {
        const { view } = effect;
        disk.view = view;
        this.#hasServed ||= view.ring.length > 0;
        log.view(`${view.term}.${view.number}: ring ${view.ring}, leaving ${view.leaving}`);
        for (const each of world.workers) each.receive(view);
        for (const { version } of world.inRing) world.hasServed.add(version.name);
        break;
      }
      case 'launch':
        this.#launch(effect.worker, effect.version);
        break;
      case 'run':
        worker?.run();
        break;
      case 'inspect':
        this.step({ ...effect, kind: 'inspected', isLauncher: false });
        break;
      case 'signal':
        world.trouble('supervisor', `sends ${worker?.process.name} ${effect.signal}`);
        worker?.signal(effect.signal);
        break;
      case 'stop':
      case 'dismiss':
        this.#after(0, 30, () => worker?.stop(effect.drainMs));
        break;
      case 'reserve-term':
        if (world.nowMs < world.diskFullUntilMs) {
          world.trouble('supervisor', 'cannot write a term');
          this.step({ kind: 'stop-failed', worker: effect.worker, why: 'the disk is full' });
        } else this.step({ ...effect, kind: 'term-reserved', term: ++disk.term });
        break;
      case 'end-term':
        worker?.stop(effect.drainMs);
        worker?.process.whenDead(() => this.#after(21, 22, () => this.step({ kind: 'term-ended' })));
        if (!worker?.process.isAlive) this.#after(21, 22, () => this.step({ kind: 'term-ended' }));
        break;
      case 'stand-by':
        this.#standBy(
          world.workers.filter(({ node }) => effect.nodes.includes(node)),
          effect.graceMs,
        );
        break;
      case 'serve':
        for (const one of world.workers) if (effect.nodes.includes(one.node)) one.serve();
        break;
      case 'try': {
        // A trial does not reach every fault.
        const isFound =
          ['throws', 'missing', 'overdue'].includes(world.buildOf(effect.version)) && world.rng.chance(0.7);
        if (isFound) world.trouble('supervisor', 'sees the trial fail');
        const result = isFound ? { failure: reasonOf('it throws') } : { reached: 'listened' };
        this.#trial = this.#after(100, 2_000, () => this.step({ kind: 'trial-ended', result }));
        break;
      }
      case 'end-trial':
        if (this.#trial !== null) this.#trial.isOff = true;
        break;
      case 'all-failed':
        // `limpet start` fails, and the service manager runs it again.
        if (!this.#hasServed) this.kill();
        break;
      case 'emit':
        log.line('supervisor', () => ('message' in effect.event ? effect.event.message : JSON.stringify(effect.event)));
        break;
      case 'settled':
      case 'welcome':
      case 'node-added':
      case 'node-removed':
      case 'node-given-up':
      case 'instance':
      case 'accepted':
      case 'kill-if-hung':
      case 'close-sockets':
      case 'version-removed':
      case 'link':
      case 'app-applied':
      case 'warn-once':
      case 'refused':
      case 'started':
      case 'restored':
        break;
      default:
        unreachable(effect);
    }
  }

  /** A worker replies when it has finished its requests, and its death ends the wait too. */
  #standBy(workers: readonly ModelWorker[], graceMs: number): void {
    const awaited = new Set<ModelWorker | null>([...workers.filter(({ process }) => process.isAlive), null]);
    const reply = (worker: ModelWorker | null): void =>
      void this.#after(0, 1, () => awaited.delete(worker) && awaited.size === 0 && this.step({ kind: 'stood-by' }));
    reply(null);
    for (const worker of workers) {
      worker.standBy(graceMs, () => reply(worker));
      worker.process.whenDead(() => reply(worker));
    }
  }

  #launch(state: WorkerState, version: AppVersion): void {
    const world = this.#world;
    const { id: node } = state.slot;
    const build = world.buildOf(version);
    world.disk.incarnations.set(node, state.incarnation);
    if (build === 'overdue') world.wasOverdue.add(node);
    else world.wasOverdue.delete(node);
    world.count('starts in operations');
    const line = `starts ${node}.${state.incarnation} of ${version.name}, which ${build}`;
    if (build === 'works' || build === 'slow') world.log.line('supervisor', line);
    else world.trouble('supervisor', line);
    if (build === 'missing') {
      const why = reasonOf('it could not be started');
      this.#after(0, 0, () => this.step({ kind: 'ended', worker: state, why, isKilled: false, downMs: 0 }));
      return;
    }
    const worker = new ModelWorker(world, node, state.incarnation, version);
    world.workers.push(worker);
    this.#attach(state, worker);
  }

  #attach(state: WorkerState, worker: ModelWorker): void {
    this.#workers.set(state, worker);
    worker.link = (report) => this.#onReport(state, worker, report);
  }

  /** As in cluster/messages.ts and cluster/failover.ts. */
  #onReport(state: WorkerState, worker: ModelWorker, report: WorkerReport): void {
    const world = this.#world;
    const { node, incarnation, process } = worker;
    if (report.kind === 'done') this.step({ ...report, node, incarnation });
    else if (report.kind !== 'dead') {
      if (report.kind === 'ready') world.log.line(process.name, 'is ready');
      this.step({ kind: report.kind, worker: state });
    } else if (process.end !== null) {
      world.log.line(process.name, `has ended (${process.end.how})`);
      worker.link = null;
      world.workers = world.workers.filter((one) => one !== worker);
      const death = state.leaving && worker.isOrderly ? null : { node, incarnation, ...process.end };
      this.step({ kind: 'exited', worker: state, death });
      this.#workers.delete(state);
      const isKilled = process.end.how === 'limpet kill';
      const downMs = isKilled && world.rng.chance(0.3) ? 3_000 : 0;
      this.step({ kind: 'ended', worker: state, why: reasonOf(`it ended (${process.end.how})`), isKilled, downMs });
    }
  }

  #after(fromMs: number, toMs: number, run: () => void): ScheduledEvent {
    return this.#world.scheduler.at(this.#world.rng.between(fromMs, toMs), this.thread, run);
  }
}
