import { lagMsMax, type Member, type NodeId } from '@limpet/core';
import { availableProcessors } from '@limpet/transport';
import { ownReason, type Reason, unknownNode } from '../base/events.ts';
import { reasonOf } from '../base/files.ts';
import { type DesiredStateFile, nodesOf, numberInstances, versionAt } from '../settings/desired-state.ts';
import type { ExitStatus } from './death-watch.ts';
import type { ProcessEnvironment } from './environment.ts';
import { describeOverdue, describeOverdueEnd, type OverdueStart, planOverdueStart } from './failed-starts.ts';
import { workerLaunch } from './launch-specs.ts';
import { findMemoryMisfit } from './memory-fit.ts';
import { RunningChild, stopProcesses } from './running-child.ts';
import { decideRuns, NodeSlot, WorkerProcess } from './slot.ts';
import type { StartCause } from './spare-capacity.ts';
import { findChildren, formatDirectStart, hasProc, mayBeServer } from './start-diagnosis.ts';
import { StartOutput } from './start-output.ts';

/** Delays a restart so that the survivors take over first: starting Node costs a third of a second of CPU time. */
const takeOverMs = 60;
/** Maximum concurrent starts while other nodes serve. */
const concurrentStartsMax = Math.max(1, Math.floor(availableProcessors() / 2));
/** The ready timeout runs in steps. No event shows that a child process listens, so each step of a first start looks for one. */
const startStepMs = 2_000;
/** Where children cannot be seen, a first start that takes this long gets a hint. */
const slowStartMs = 10_000;
/** How often a start that waits for room looks again. */
const roomCheckMs = 200;
/** The most by which a worker that starts beside the workers of a busy cluster may prolong its start. */
const yieldMsMax = 15_000;
/** Different hints that are shown. */
const warningsMax = 100;

/** A worker is proven dead, or none could be started. */
export type WorkerEnd =
  | { readonly worker: WorkerProcess; readonly status: ExitStatus }
  | { readonly slot: NodeSlot; readonly spawnError: string };

/** The nodes and their processes. It starts workers; `onEnd` decides what follows from the end of one. */
export class Workers {
  readonly slots: NodeSlot[] = [];
  readonly #environment: ProcessEnvironment;
  readonly #desired: DesiredStateFile;
  readonly #publicPort: number;
  readonly #onEnd: (end: WorkerEnd) => void;
  readonly #startOutput: StartOutput;
  readonly #warned = new Set<string>();
  /** The first worker of a version, if it was not ready in time. The version's other workers would start into its migration. */
  readonly #overdueFirsts = new Map<string, WorkerProcess>();
  #isStopping = false;
  #isHeld = false;
  #hasWarnedOfMemory = false;
  /** Set while the next queued node waits for room. */
  #queueWait: { readonly sinceMs: number; readonly timer: NodeJS.Timeout } | null = null;

  constructor(
    environment: ProcessEnvironment,
    desired: DesiredStateFile,
    publicPort: number,
    onEnd: (end: WorkerEnd) => void,
  ) {
    this.#environment = environment;
    this.#desired = desired;
    this.#publicPort = publicPort;
    this.#onEnd = onEnd;
    this.#startOutput = new StartOutput((node, line) => environment.emit({ kind: 'output', node, line }));
    for (const node of nodesOf(desired.now)) this.add(node);
  }

  /** The workers that run. */
  get all(): readonly WorkerProcess[] {
    return this.slots.flatMap(({ worker }) => worker ?? []);
  }

  get processes(): readonly RunningChild[] {
    return this.all.map(({ running }) => running);
  }

  findSlot(name: string): NodeSlot | undefined {
    return this.slots.find(({ id }) => id === name);
  }

  /** Throws LIMPET_UNKNOWN_NODE. */
  slotOf(name: string): NodeSlot {
    const slot = this.findSlot(name);
    if (slot === undefined) throw unknownNode(name, this.slots);
    return slot;
  }

  /** The node's current worker, if it is that incarnation. */
  find(name: string, incarnation: number): WorkerProcess | null {
    const worker = this.findSlot(name)?.worker;
    return worker?.incarnation === incarnation ? worker : null;
  }

  /** The slot of the node, a new one if there is none. Nothing is started yet. `versionSlot`: of the version that an inherited node runs. */
  add(node: NodeId, versionSlot?: number): NodeSlot {
    const slot =
      this.findSlot(node) ?? new NodeSlot(node, versionAt(this.#desired.now, node, versionSlot), this.#environment);
    if (!this.slots.includes(slot)) this.slots.push(slot);
    return slot;
  }

  /** Forgets a node for which nothing runs. */
  remove(slot: NodeSlot): void {
    const at = this.slots.indexOf(slot);
    if (at >= 0) this.slots.splice(at, 1);
    this.#environment.table.retire(slot.id);
    this.#environment.outputs.remove(slot.output);
  }

  /** Starts the desired nodes that do not run. */
  startAll(): void {
    for (const slot of this.slots) if (slot.worker === null && this.#desired.wants(slot.id)) this.start(slot);
  }

  /** Queues the node for a start unless it runs, and forgets its failures. */
  queueStart(slot: NodeSlot): void {
    if (slot.worker !== null) return;
    this.forgetFailures(slot);
    slot.isQueued = true;
    this.#startQueued();
  }

  /** Call when an operator asks for another worker of the node, whose code may have changed. */
  forgetFailures(slot: NodeSlot): void {
    slot.restarts.reset();
    slot.failedStarts.clear();
    slot.givenUp = false;
    slot.expectsNewCode = true;
    if (this.#overdueFirsts.get(slot.version.name)?.running.dead) this.#overdueFirsts.delete(slot.version.name);
  }

  /** Queued nodes wait until the returned function is called. */
  holdQueue(): () => void {
    this.#isHeld = true;
    return () => {
      this.#isHeld = false;
      this.#startQueued();
    };
  }

  cancelStart(slot: NodeSlot): void {
    slot.restarts.cancel();
    slot.isQueued = false;
  }

  /** From now on, no worker is started. */
  stopStarting(): void {
    this.#isStopping = true;
    for (const slot of this.slots) slot.restarts.cancel();
  }

  start(slot: NodeSlot): void {
    if (this.#isStopping) return;
    slot.isQueued = false;
    slot.incarnation = this.#environment.table.nextIncarnation(slot.id);
    slot.restarts.countStart();
    const running = this.#launch(slot);
    if (running instanceof RunningChild) this.#attach(slot, running, false);
    else void running.then((spawnError) => this.#onEnd({ slot, spawnError }));
  }

  /** A promise gives the reason why no process was started. */
  #launch(slot: NodeSlot): RunningChild | Promise<string> {
    const { restarts } = this.#desired.now;
    const version = versionAt(this.#desired.now, slot.id);
    // A node that crashes before its turn in a rolling restart comes back as it was, and keeps its turn: the new release may be broken.
    const waiting = restarts.slice(1).find(({ node, folder }) => node === slot.id && folder !== undefined);
    const { incarnation } = slot;
    if (waiting)
      this.#desired.change({ restarts: restarts.map((one) => (one === waiting ? { ...one, incarnation } : one)) });
    try {
      const pinned = waiting?.folder === undefined ? version : { ...version, folder: waiting.folder };
      return RunningChild.launch(this.#environment, workerLaunch(this.#environment, slot, pinned, this.#publicPort));
    } catch (error) {
      return Promise.resolve(reasonOf(error));
    }
  }

  /**
   * Takes over a worker that an earlier supervisor has started. A member of the inherited view is ready and has served; any other worker must
   * report ready within the usual timeout.
   */
  inherit(node: NodeId, running: RunningChild, member: Member | null): void {
    const slot = this.add(node, member?.arm);
    // A node must not have two processes. The earlier supervisor had lost track of this one.
    if (slot.worker !== null) running.kill('SIGKILL');
    else {
      slot.incarnation = running.incarnation;
      slot.restarts.firstStartAt = performance.now();
      this.#attach(slot, running, member !== null);
    }
  }

  #attach(slot: NodeSlot, running: RunningChild, isReady: boolean): void {
    const worker = new WorkerProcess(slot, running, this.#startOutput.begin(slot.id));
    slot.worker = worker;
    if (isReady) this.markReady(worker);
    else this.#awaitReady(worker, 0);
    running.onDeath((status) => this.#onEnd({ worker, status }));
  }

  markReady(worker: WorkerProcess): void {
    worker.readyAt = performance.now();
    clearTimeout(worker.readyTimer);
    worker.startOutput.release();
    worker.slot.restarts.everReady = true;
    worker.slot.failedStarts.clear();
    this.#overdueFirsts.delete(worker.slot.version.name);
    worker.slot.reason = null;
    worker.slot.expectsNewCode = false;
  }

  /** Call when a worker is ready, before the next ones start: the kernel may end the whole container without a word. */
  checkMemory({ slot, running }: WorkerProcess): void {
    if (this.#hasWarnedOfMemory) return;
    const nodes = versionAt(this.#desired.now, slot.id).nodes.filter((id) => this.#desired.wants(id)).length;
    const misfit = findMemoryMisfit(running.pid, nodes, this.#environment.options.balancers);
    this.#hasWarnedOfMemory = misfit !== null;
    if (misfit !== null) this.#environment.warn(misfit);
  }

  /** Frees the slot of a dead worker, and shows its last output. */
  detach(worker: WorkerProcess): void {
    clearTimeout(worker.readyTimer);
    worker.slot.output.finish();
    if (worker.readyAt === null) worker.startOutput.fail();
    worker.slot.worker = null;
    this.#environment.spareCapacity.forget(worker.slot.id);
  }

  /** Lets the next workers run the app's code, and starts the next nodes. Call when a worker has connected, become ready or ended. */
  advance(): void {
    for (const worker of decideRuns(this.all, this.#environment.options.startTogether)) {
      const first = this.#overdueFirsts.get(worker.slot.version.name)?.overdue;
      if (first) {
        this.#giveUp(worker, describeOverdueEnd(first));
        continue;
      }
      worker.runsApp = true;
      // The ready timeout, and the time limit for failed starts, count from now.
      this.#awaitReady(worker, 0);
      if (worker.slot.restarts.starts === 1) worker.slot.restarts.firstStartAt = performance.now();
      // The app may read its number as soon as it runs.
      this.sendInstanceNumbers();
      const mayYield = this.#environment.spareCapacity.isBusy && this.#hasReadyWorker;
      const yieldMs = mayYield ? Math.min(yieldMsMax, this.#environment.options.readyTimeoutMs / 4) : 0;
      this.#environment.control.send(worker.running.entry, { kind: 'run', yieldMs });
    }
    this.#startQueued();
  }

  /** The nodes by their `NODE_APP_INSTANCE`. */
  get instanceOrder(): readonly NodeId[] {
    return numberInstances(this.#desired.now, (node) => this.findSlot(node)?.givenUp === true);
  }

  /** Sends each worker its `NODE_APP_INSTANCE`, if that has changed. */
  sendInstanceNumbers(): void {
    // The node that loses the 0 is told before the node that gets it.
    for (const [number, node] of [...this.instanceOrder.entries()].reverse()) {
      const worker = this.findSlot(node)?.worker;
      if (!worker?.isConnected || worker.instance === number) continue;
      worker.instance = number;
      this.#environment.control.send(worker.running.entry, { kind: 'instance', number });
    }
  }

  /** Leaves half of the processors to the serving nodes, because many starts at once would slow all requests. */
  #startQueued(): void {
    if (this.#isHeld) return;
    const starting = this.all.filter(({ readyAt }) => readyAt === null).length;
    const room = this.all.length > starting ? Math.max(0, concurrentStartsMax - starting) : this.slots.length;
    const next = this.slots.filter(({ isQueued }) => isQueued).slice(0, room);
    const sinceMs = this.#queueWait?.sinceMs ?? performance.now();
    clearTimeout(this.#queueWait?.timer);
    this.#queueWait = null;
    if (next.length > 0 && !this.#mayStart('queued', sinceMs))
      this.#queueWait = { sinceMs, timer: setTimeout(() => this.#startQueued(), roomCheckMs).unref() };
    else for (const slot of next) this.start(slot);
  }

  /** Schedules the node's next start after a failure, or gives the node up. `worker`: the one that has ended, if one was started. */
  restartLater(slot: NodeSlot, worker: WorkerProcess | null, why: Reason): 'scheduled' | 'givenUp' | 'unwanted' {
    slot.reason = why;
    if (this.#isStopping || !this.#desired.wants(slot.id)) return 'unwanted';
    if (worker !== null && worker.downMs > 0) {
      slot.restarts.schedule(worker.downMs, () => this.start(slot));
      return 'scheduled';
    }
    const { emit, options } = this.#environment;
    const readyAt = worker?.readyAt ?? null;
    // An operator has asked for a restart since this start began, so its failure says nothing about the next one.
    const isOutdated = this.#desired.now.restarts.some(
      ({ node, incarnation }) => node === slot.id && incarnation === slot.incarnation,
    );
    const overdue = isOutdated ? null : worker?.overdue;
    const nowMs = performance.now();
    if (isOutdated) this.#overdueFirsts.delete(slot.version.name);
    else if (readyAt === null) slot.reason = slot.failedStarts.record(why, worker?.startedAt ?? nowMs, nowMs);
    if (overdue?.isFirst) slot.failedStarts.isFinal = true;
    // After a start that was finished, though late, there is no migration that a replacement could start into.
    const isFinished = overdue?.outcome === 'ready' && slot.restarts.everReady;
    if (isFinished) this.#overdueFirsts.delete(slot.version.name);
    const about = { node: slot.id, reason: slot.reason.text, openReason: slot.reason.open };
    const decision = slot.restarts.decide(readyAt);
    // In watch mode, an app that no node could start is not tried again until a file changes.
    const awaitsChange = options.watch && !this.slots.some(({ restarts }) => restarts.everReady);
    if (decision.kind === 'giveUp' || worker?.isHopeless || (overdue?.isFirst && !isFinished) || awaitsChange) {
      slot.givenUp = true;
      emit({ kind: 'node-failed', ...about });
      return 'givenUp';
    }
    const { delayMs } = decision;
    if (readyAt === null) emit({ kind: 'start-failed', ...about, incarnation: slot.incarnation, retryMs: delayMs });
    if (readyAt === null) slot.restarts.schedule(delayMs, () => this.start(slot));
    else slot.restarts.schedule(Math.max(delayMs, takeOverMs), () => this.#returnWhenRoom(slot, nowMs));
    return 'scheduled';
  }

  get #hasReadyWorker(): boolean {
    return this.all.some(({ readyAt }) => readyAt !== null);
  }

  /** A start has to wait for room only while other workers serve. */
  #mayStart(cause: StartCause, sinceMs: number): boolean {
    return !this.#hasReadyWorker || this.#environment.spareCapacity.allowsStart(cause, sinceMs, performance.now());
  }

  /** Right after a death the survivors need the processors, for their new users and for code that they have not run before. */
  #returnWhenRoom(slot: NodeSlot, diedAtMs: number): void {
    if (this.#mayStart('death', diedAtMs)) this.start(slot);
    else slot.restarts.schedule(roomCheckMs, () => this.#returnWhenRoom(slot, diedAtMs));
  }

  /** Ends a worker that is not ready in time. `spentMs`: the part of the ready timeout that is over. */
  #awaitReady(worker: WorkerProcess, spentMs: number): void {
    const { readyTimeoutMs } = this.#environment.options;
    const stepMs = Math.min(startStepMs, readyTimeoutMs - spentMs);
    const dueAt = performance.now() + stepMs;
    worker.dueAt = performance.now() + readyTimeoutMs - spentMs;
    clearTimeout(worker.readyTimer);
    worker.readyTimer = setTimeout(() => {
      // A worker that waits for its turn gets its time afterwards.
      if (worker.isConnected && !worker.runsApp) return;
      const [spent, lateMs] = [spentMs + stepMs, performance.now() - dueAt];
      if (!worker.slot.restarts.everReady && this.#refuseLauncher(worker, spent)) return;
      if (spent < readyTimeoutMs) return this.#awaitReady(worker, spent);
      // If the supervisor itself was paused, the worker's messages may be unread, and the worker may have been paused too.
      if (lateMs > lagMsMax) return this.#awaitReady(worker, spent - Math.min(lateMs, spent));
      this.#endOverdue(worker);
    }, stepMs);
  }

  /** Limpet's own listener keeps SIGTERM from ending the process, so only the app's listeners act on it. */
  #endOverdue(worker: WorkerProcess): void {
    const { slot, running } = worker;
    const isAlone = !this.all.some((other) => other.readyAt !== null && other.slot.version.name === slot.version.name);
    // In a rolling restart, the ready workers of its version run the old code.
    const isFirst = worker.runsApp && slot.expectsNewCode && (isAlone || slot.restarts.everReady);
    const overdue = planOverdueStart(this.#environment.options, isFirst);
    worker.overdue = overdue;
    worker.dueAt = performance.now() + overdue.graceMs;
    if (isFirst && isAlone) this.#overdueFirsts.set(slot.version.name, worker);
    slot.reason = ownReason(describeOverdue(overdue));
    this.#environment.warn(`${slot.id} is not ready: ${slot.reason.text}`);
    running.kill('SIGTERM');
    worker.readyTimer = setTimeout(() => {
      overdue.outcome = 'killed';
      running.kill('SIGKILL');
    }, overdue.graceMs);
  }

  /** The app has had SIGTERM, and may have closed what it needs to serve. So a worker that is ready too late is stopped all the same. */
  stopOverdue(worker: WorkerProcess, overdue: OverdueStart): void {
    if (overdue.outcome !== null) return;
    overdue.outcome = 'ready';
    clearTimeout(worker.readyTimer);
    void stopProcesses(this.#environment, [worker.running], 0);
  }

  /** Ends the start of this version if a child of the worker has the public port. A child on another port may be a helper of the app. */
  #refuseLauncher({ slot, running }: WorkerProcess, spentMs: number): boolean {
    if (spentMs >= slowStartMs && !hasProc())
      this.warnOnce(
        'the app does not listen yet. If it is a launcher whose child process serves, start that program directly',
      );
    const children = findChildren(running.entry, this.#publicPort).filter(({ ports }) => ports.length > 0);
    const server = children.find(({ ports }) => ports.includes(this.#publicPort));
    const other = children.find(mayBeServer);
    if (server === undefined) {
      // With --ready-path the app may be listening already.
      if (other !== undefined && this.#environment.options.readyPath === null)
        this.warnOnce(
          `the app does not listen yet, but its child process does, on port ${other.ports[0]}. If that is the server, start it directly: ${formatDirectStart(other)}`,
        );
      return false;
    }
    // The command line may contain secrets, so it goes to the log and not into the status.
    this.warnOnce(
      `the app is a launcher. Start its server directly, with the variables that the launcher sets: ${formatDirectStart(server)}`,
    );
    for (const worker of this.all) {
      if (worker.slot.restarts.everReady || worker.slot.version.name !== slot.version.name) continue;
      this.#giveUp(worker, 'it is a launcher: its child process listens on the port, and has to be started directly');
    }
    return true;
  }

  #giveUp(worker: WorkerProcess, why: string): void {
    worker.isHopeless = true;
    worker.failure ??= why;
    worker.running.kill('SIGKILL');
  }

  warnOnce(message: string): void {
    if (this.#warned.has(message) || this.#warned.size >= warningsMax) return;
    this.#warned.add(message);
    this.#environment.warn(message);
  }
}
