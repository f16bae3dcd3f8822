import { type Death, LimpetError, type NodeId, type View } from '@limpet/core';
import { type Admin, openAdmin } from './admin.ts';
import { Answers } from './answers.ts';
import { failureOf } from './balancer-failure.ts';
import { Balancers } from './balancers.ts';
import type { Cluster } from './cluster.ts';
import type { ClusterParts } from './cluster-parts.ts';
import type { Control } from './control.ts';
import { keepCrashLog } from './crash-log.ts';
import { DeathReports } from './deaths.ts';
import { defer } from './deferred.ts';
import type { ClusterEvent, DeathReport } from './events.ts';
import { FigureBook } from './figures.ts';
import { Health } from './health.ts';
import { Kills } from './kills.ts';
import type { Left } from './left-processes.ts';
import { Losses } from './losses.ts';
import type { Operations } from './operations.ts';
import { hasSessionLog } from './options.ts';
import { removeTraces } from './orphans.ts';
import type { Places } from './places.ts';
import type { Upstreams } from './pools/upstreams.ts';
import type { Port } from './port.ts';
import { Progress } from './progress.ts';
import type { Audience } from './reason.ts';
import { type Difference, recordOptions } from './recorded-options.ts';
import { Records } from './records.ts';
import { Reload } from './reload.ts';
import { Reports } from './reports.ts';
import { removeSocketsFolder } from './run-directory.ts';
import { RunDirectoryGuard } from './run-directory-guard.ts';
import { SessionPersistence } from './session-log/persistence.ts';
import type { Slot } from './slot.ts';
import { openStandingWishes, type StandingWishes } from './standing-wishes.ts';
import { copiesOf, describeCluster, type Status } from './status.ts';
import { balancerGraceMs, holderGraceMs, killProcesses, stopProcesses, workerGraceMs } from './stop.ts';
import { takeIn } from './take-in.ts';
import { type Takeover, takeOver } from './takeover.ts';
import type { Versions } from './versions.ts';
import { ViewLoop } from './view-loop.ts';
import { nodesOf, versionAt } from './wishes.ts';
import { type Corpse, Workers } from './workers.ts';

/** One life of a cluster: joins the parts; what each decides stands in the parts. */
export class ClusterRun implements Cluster {
  readonly #parts: ClusterParts;
  readonly #places: Places;
  readonly #records: Records;
  readonly #control: Control;
  readonly #port: Port;
  readonly #loop: ViewLoop;
  readonly #workers: Workers;
  readonly #health: Health;
  readonly #balancers: Balancers;
  readonly #sessions: SessionPersistence;
  readonly #standing: StandingWishes;
  readonly #deaths: DeathReports;
  readonly #losses: Losses;
  readonly #answers: Answers;
  readonly #figures = new FigureBook(() => this.status());
  readonly #kills = new Kills();
  readonly #progress = new Progress(() => this.#workers.slots);
  #admin: Admin | null = null;
  #reload: Reload | null = null;
  #guard: RunDirectoryGuard | null = null;
  #reports: Reports | null = null;
  #phase: 'starting' | 'ready' | 'failed' | 'stopping' = 'starting';
  readonly #serving = defer<void>();
  #stopping: Promise<void> | null = null;
  readonly #stopped = defer<Awaited<Cluster['stopped']>>();
  #dropCrashLog: () => void = () => {};

  constructor(parts: ClusterParts) {
    this.#parts = parts;
    const { options, keys, run } = parts;
    const emit = (event: ClusterEvent) => this.#emit(event);
    this.#control = parts.control;
    this.#port = parts.port;
    this.#places = parts.places;
    this.#records = new Records(parts.places);
    this.#sessions = new SessionPersistence(parts);
    this.#deaths = new DeathReports({
      promoted: (report) => parts.timeline.promoted(report),
      done: (report) => this.#reported(report),
    });
    const wanted = nodesOf(parts.wishes.now);
    this.#workers = new Workers(this.#places, wanted, {
      emit,
      run: (slot, life) => this.#standing.instances.letRun(slot, life),
      ready: ({ id: node }, { incarnation }) => this.#enter(node, incarnation),
      died: (corpse) => this.#died(corpse),
      left: ({ id: node }, { incarnation }) => {
        this.#kills.gone({ node, incarnation });
        for (const part of [this.#health, this.#loop]) part.step({ kind: 'left', node, incarnation });
      },
      wants: ({ id }) => this.operations.wants(id),
      versionOf: (node, arm) => versionAt(parts.wishes.now, node, arm),
      ended: (slot) => this.operations.ended(slot),
      givenUp: (slot, reason) => this.#givenUp(slot, reason),
    });
    const { hangKillMs } = options;
    const isHolding = hasSessionLog(options);
    this.#health = new Health({ hangKillMs, isHolding, workers: this.#workers, control: this.#control, emit });
    this.#balancers = new Balancers(this.#places, this.#port, {
      emit,
      ready: () => this.#checkReady(),
      failed: (slot, reason) => this.#serving.reject(failureOf(slot, reason, this.#places, this.#port.number)),
    });
    this.#loop = new ViewLoop({ copies: copiesOf(options), keyId: keys.keyId, wanted }, parts.views, this.#control, {
      published: (view, before, deaths, diskMs) => this.#published(view, before, deaths, diskMs),
      whole: (view) => {
        this.#deaths.whole(view);
        if (this.#loop.settled) this.#progress.settled();
        this.operations.advance();
      },
      drained: (node, incarnation) => this.operations.drained(node, incarnation),
      refused: (node) => this.operations.refused(node),
      trouble: this.#places.trouble,
      unusable: (why) => {
        this.#serving.reject(new LimpetError('LIMPET_RUN_DIRECTORY', { dir: run.path, why }));
      },
    });
    this.#standing = openStandingWishes({
      ...{ ...parts, workers: this.#workers, loop: this.#loop, figures: this.#figures, emit },
      told: () => this.#reports?.welcomeBalancers(),
    });
    this.#losses = new Losses({
      loop: this.#loop,
      control: this.#control,
      deaths: this.#deaths,
      hasBuddies: copiesOf(options) > 1,
      losesSessions: isHolding && copiesOf(options) === 1,
    });
    this.#answers = new Answers({ options, keys, control: this.#control, loop: this.#loop, cluster: this });
  }

  get operations(): Operations {
    return this.#standing.operations;
  }

  get versions(): Versions {
    return this.#standing.versions;
  }

  get upstreams(): Upstreams {
    return this.#standing.upstreams;
  }

  get stopped(): Cluster['stopped'] {
    return this.#stopped.promise;
  }

  get url(): string {
    return this.#port.url;
  }

  get adminUrl(): string {
    return this.#admin?.url ?? '';
  }

  /**
   * Resolves when requests are served, or it was stopped before. Rejects when they never will be: with nothing left, or
   * with everything as an earlier supervisor has left it.
   */
  async start(signal: AbortSignal | undefined): Promise<void> {
    const { options, keys, adoption } = this.#parts;
    let isTaken = adoption === null;
    this.#dropCrashLog = keepCrashLog(this.#places.logOf('supervisor'));
    try {
      signal?.throwIfAborted();
      this.#emit({ kind: 'starting', nodes: options.nodes, balancers: options.balancers, pid: process.pid });
      const shown = { cluster: this, loop: this.#loop, figures: this.#figures, timeline: this.#parts.timeline };
      this.#admin = await openAdmin(this.#places, { ...shown, answers: this.#answers });
      const takeover = adoption === null ? null : await this.#meet(adoption.left);
      signal?.throwIfAborted();
      isTaken = true;
      const reports = new Reports({
        ...{ options, keys, control: this.#control, loop: this.#loop, workers: this.#workers, port: this.#port },
        ...{ balancers: this.#balancers, deaths: this.#deaths, health: this.#health },
        ...{ sessions: this.#sessions, answers: this.#answers, figures: this.#figures, places: this.#places },
        ...this.#standing,
      });
      this.#reports = reports;
      this.#reload = new Reload({ ...this.#parts, ...this.#standing, reports, records: this.#records });
      signal?.addEventListener('abort', () => this.#serving.reject(signal.reason), { once: true });
      if (takeover === null) await this.#begin(reports, signal);
      else this.#takeIn(takeover, reports);
      this.versions.begin();
      this.#record();
      this.#guard = new RunDirectoryGuard(this.#places, this.#control);
      this.#records.writeOptions(this.#parts.recorded);
      this.#workers.startAll(this.#port.number);
      this.#balancers.startAll();
      await this.#serving.promise;
    } catch (error) {
      this.#phase = 'failed';
      if (isTaken) await this.abort();
      else await this.#letGo();
      throw error;
    }
  }

  async #begin(reports: Reports, signal: AbortSignal | undefined): Promise<void> {
    this.#loop.begin(this.#parts.term, null);
    await this.#control.open(this.#places.sockets, reports);
    signal?.throwIfAborted();
  }

  #meet(left: Left): Promise<Takeover> {
    const { run, term, views } = this.#parts;
    return takeOver(
      { left, term, views, control: this.#control, places: this.#places },
      () => new LimpetError('LIMPET_OTHER_KEYS', { dir: run.path }),
    );
  }

  #takeIn(takeover: Takeover, reports: Reports): void {
    takeIn(takeover, {
      reports,
      control: this.#control,
      loop: this.#loop,
      workers: this.#workers,
      balancers: this.#balancers,
      port: this.#port,
      health: this.#health,
      losses: this.#losses,
      differences: this.#parts.adoption?.differences ?? [],
      emit: (event) => this.#emit(event),
    });
    this.operations.resume();
    this.#sessions.record();
    const recorded = recordOptions(this.#parts.options, this.#parts.keys);
    this.#records.writeOptionsAfter(this.#workers.processes, recorded, () => this.#phase === 'ready');
  }

  /** Leaves the processes of an earlier supervisor as they are. */
  async #letGo(): Promise<void> {
    this.#health.close();
    this.#standing.close();
    this.#loop.close();
    this.#places.close();
    await Promise.all([this.#control.close(), this.#admin?.close()]);
    await this.#parts.lock.release();
    this.#dropCrashLog();
  }

  status(audience: Audience = 'text'): Status {
    const { options, run, startedAt } = this.#parts;
    const processes = { workers: this.#workers, balancers: this.#balancers, url: this.url, admin: this.#admin };
    const rules = { loop: this.#loop, health: this.#health, ...this.#standing };
    const counts = { progress: this.#progress, deaths: this.#deaths, losses: this.#losses, figures: this.#figures };
    return describeCluster(
      { options, run, startedAt, log: this.#sessions.watch, ...processes, ...rules, ...counts },
      audience,
    );
  }

  reopenLogs = (): void => this.#balancers.reopenLogs();

  kill(node: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<DeathReport> {
    return this.#kills.kill(this.#workers.slots, node, signal);
  }

  reload(): Promise<readonly Difference[]> {
    return this.#reload?.run(this.#phase === 'ready') ?? Promise.resolve([]);
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#end(async () => {
      // Balancers first: what they have in flight still needs the workers.
      await stopProcesses(this.#port.processes, 'holder', this.#control, holderGraceMs);
      await stopProcesses(this.#balancers.processes, 'balancer', this.#control, balancerGraceMs);
      await this.#sessions.prepare(this.#workers.slots);
      const { ownEndMs = 0 } = this.#parts.options.app ?? {};
      await stopProcesses(this.#workers.processes, 'app', this.#control, workerGraceMs, { ownEndMs });
    });
    return this.#stopping;
  }

  async abort(): Promise<void> {
    const killed = () =>
      killProcesses([...this.#port.processes, ...this.#balancers.processes, ...this.#workers.processes]);
    if (this.#phase !== 'failed') this.#sessions.abort(this.#workers.slots);
    if (this.#stopping !== null) await killed();
    this.#stopping ??= this.#end(killed);
    return this.#stopping;
  }

  async #end(endProcesses: () => Promise<void>): Promise<void> {
    const begin = performance.now();
    const hasFailed = this.#phase === 'failed';
    this.#phase = 'stopping';
    if (!hasFailed) this.#emit({ kind: 'stopping' });
    this.#health.close();
    this.#standing.close();
    this.#workers.stopStarting();
    this.#balancers.stopStarting();
    // The balancers hold it still: they take what is in the queue, then close it.
    await this.#port.close();
    await endProcesses();
    this.#deaths.close();
    this.#kills.close();
    this.#loop.close();
    this.#places.close();
    this.#guard?.stop();
    const saved = await this.#sessions.save();
    if (saved !== null) this.#emit({ kind: 'sessions-saved', ...saved });
    // Whoever asked over the control socket is answered before it goes.
    this.#stopped.resolve(saved);
    await new Promise((resolve) => setImmediate(resolve));
    await Promise.all([this.#control.close(), this.#admin?.close()]);
    await this.#guard?.close();
    removeTraces(this.#parts.run);
    removeSocketsFolder(this.#places.sockets);
    await this.#parts.lock.release();
    this.#dropCrashLog();
    if (!hasFailed) this.#emit({ kind: 'stopped', ms: Math.round(performance.now() - begin) });
    this.#serving.resolve();
  }

  #enter(node: NodeId, incarnation: number): void {
    this.#health.step({ kind: 'ready', node, incarnation });
    this.#loop.step({ kind: 'ready', node, incarnation, arm: versionAt(this.#parts.wishes.now, node).arm });
  }

  #died(corpse: Corpse): void {
    // Once the balancers have ended no request comes, so no node has to take over.
    if (this.#phase === 'stopping' && this.#balancers.processes.length === 0) return;
    this.#health.step({ kind: 'died', death: corpse.death });
    if (corpse.death.cause === 'self') this.versions.died(corpse.slot.id);
    const report = this.#losses.died(corpse);
    if (report === null) this.#kills.gone(corpse.death);
    else if (this.#phase !== 'stopping') this.#emit({ kind: 'died', report });
  }

  #published(view: View, before: View | null, deaths: readonly Death[], diskMs: number): void {
    this.#places.sessionLog?.removeLoaded();
    if (deaths.length > 0) this.#losses.published(view, diskMs);
    this.#progress.published(view, before);
    this.#parts.timeline.view(view);
    this.#health.step({ kind: 'view', view });
    for (const id of view.ring) {
      const incarnation = view.members[id]?.incarnation ?? 0;
      if (before?.ring.includes(id) && before.members[id]?.incarnation === incarnation) continue;
      this.#emit({ kind: 'node-joined', node: id, incarnation, view: { term: view.term, number: view.number } });
      this.#deaths.joined(id, incarnation);
    }
    this.#checkReady();
  }

  #reported(report: DeathReport): void {
    this.#kills.reported(report);
    if (this.#phase !== 'stopping') this.#emit({ kind: 'death', report });
  }

  #givenUp(slot: Slot, reason: string): void {
    this.#deaths.silent(slot.id, true);
    this.#loop.step({ kind: 'givenUp', node: slot.id });
    if (!this.#workers.slots.every(({ givenUp }) => givenUp)) return;
    this.#emit({ kind: 'all-failed', reason });
    this.#serving.reject(
      new LimpetError('LIMPET_ALL_NODES_FAILED', { app: this.#parts.options.app?.file ?? '', reason }),
    );
  }

  #checkReady(): void {
    const ring = this.#loop.view?.ring ?? [];
    const isServing = ring.length > 0 || this.#parts.options.app === null;
    if (this.#phase !== 'starting' || !isServing || !this.#balancers.areReady(this.#parts.adoption !== null)) return;
    this.#phase = 'ready';
    this.#record();
    const ms = Math.round(performance.now() - this.#parts.startedAt);
    const { redirectUrl } = this.#port;
    const wanted = this.#workers.slots.filter(({ id }) => this.operations.wants(id)).length;
    this.#emit({ kind: 'ready', ms, url: this.url, redirectUrl, adminUrl: this.adminUrl, nodes: ring, wanted });
    this.#serving.resolve();
  }

  #record(): void {
    const { url, adminUrl } = this;
    this.#records.writePlace({ url, redirectUrl: this.#port.redirectUrl, adminUrl });
  }

  #emit(event: ClusterEvent): void {
    this.#parts.onEvent(event);
  }
}
