import {
  beatMs,
  type FromSupervisor,
  formatAddress,
  formatViewNumber,
  type NodeId,
  parseSessionId,
  type ToSupervisor,
  type View,
  type WritePriority,
} from '@limpet/core';
import { createSessionIdGenerator, LogEngine, SessionLog } from '@limpet/session-log';
import { RequestAdmission, RunningRequests, ViewFeed } from '@limpet/worker';
import type { WrittenRecord } from '../checkers/durability-checker.ts';
import { logFolder } from '../machine/file-system.ts';
import { epochMs } from '../machine/host.ts';
import { ReconnectingLink } from '../machine/link.ts';
import type { Process } from '../machine/process.ts';
import { ProcessFiles } from '../machine/process-files.ts';
import { Thread } from '../machine/scheduler.ts';
import type { SimConnection } from './connection.ts';
import { hello } from './hello.ts';
import { Service } from './service.ts';
import type { World } from './world.ts';

/** The product's log, which also reports its writes to the checks and the faults. */
class WatchedLog extends SessionLog {
  readonly #worker: Worker;

  constructor(worker: Worker) {
    const { address: name, files, world } = worker;
    super({
      folder: logFolder,
      name,
      files,
      bounds: world.bounds,
      segmentBytesMin: world.settings.segmentBytes,
      bytesMax: world.settings.room?.budgetBytes,
    });
    this.#worker = worker;
    const compact = this.maintenance.compact.bind(this.maintenance);
    this.maintenance.compact = (...given) => {
      const { holdsCompaction } = worker;
      if (holdsCompaction === null) return compact(...given);
      holdsCompaction(() => compact(...given));
      return false;
    };
  }

  override write(entries: readonly WrittenRecord[], priority?: WritePriority, growth?: number): boolean {
    const worker = this.#worker;
    const { ledger, aim } = worker.world;
    const marks = entries.map((entry) => ledger.classify(worker, entry));
    if (marks[0]) aim?.sees(marks[0], worker);
    if (!super.write(entries, priority, growth)) {
      ledger.refused(entries[0]);
      return false;
    }
    for (const [at, entry] of entries.entries()) ledger.written(worker, entry, marks[at] ?? null);
    return true;
  }

  override publish(state: Parameters<SessionLog['publish']>[0]): void {
    const { world, address } = this.#worker;
    for (const mark of ['released', 'takenOver'] as const) {
      const view = state[mark];
      if (view === undefined) continue;
      world.aim?.sees(mark, this.#worker);
      world.log.line(address, `has ${mark === 'released' ? mark : 'taken over'} view ${formatViewNumber(view)}`);
    }
    super.publish(state);
  }
}

/** One process of a node: the product's engine, log and reception. */
export class Worker {
  readonly world: World;
  readonly process: Process;
  readonly node: NodeId;
  readonly incarnation: number;
  readonly address: string;
  readonly thread: Thread;
  readonly files: ProcessFiles;
  readonly log: SessionLog;
  readonly engine: LogEngine;
  /** The new views of the last message, and when it arrived. */
  entered: { readonly views: readonly View[]; readonly atMs: number } = { views: [], atMs: -1 };
  readonly views = new ViewFeed();
  readonly running = new RunningRequests();
  readonly admission: RequestAdmission;
  readonly service = new Service(this);
  readonly control: ReconnectingLink<ToSupervisor, FromSupervisor>;
  /** Gets each slice of compaction, and may run it later or leave it out. */
  holdsCompaction: ((compact: () => void) => void) | null = null;
  #isStopping = false;
  #pause: { readonly reads: number; readonly ms: number } | null = null;

  constructor(world: World, process: Process, node: NodeId, incarnation: number) {
    const { scheduler, rank, replayable } = world;
    this.world = world;
    this.process = process;
    this.node = node;
    this.incarnation = incarnation;
    this.address = formatAddress({ id: node, incarnation });
    this.thread = new Thread(process.name, process, true);
    this.files = new ProcessFiles(world.fileSystem, process, {
      before: (change) => world.aim?.sees(change, this),
      count: (what) => world.count(what),
      later: (run) => scheduler.at(1, this.thread, run),
    });
    this.log = new WatchedLog(this);
    this.log.readOthers(Number.MAX_SAFE_INTEGER);
    this.engine = world.as(this.thread, () => this.#makeEngine());
    const { running, views, engine } = this;
    views.subscribe((fresh) => {
      this.entered = { views: fresh, atMs: world.scheduler.nowMs };
      for (const view of fresh) engine.enter(view);
    });
    this.admission = new RequestAdmission({ node, incarnation, views, engine, rank, running, replayable });
    this.control = new ReconnectingLink(world.network, this.thread, () => world.supervisorPort(), {
      open: (send) => {
        send(hello('app', { name: node, incarnation }, engine.view));
        if (!this.#isStopping) send({ kind: 'ready', notes: [] });
      },
      message: (message) => this.#told(message),
      close: () => {},
    });
    scheduler.every(beatMs, this.thread, () => this.control.send({ kind: 'beat', inspected: false, debuggerPort: 0 }));
  }

  /** A balancer has connected and sent a request. */
  accept(connection: SimConnection): void {
    this.service.serve(connection);
  }

  /** SIGSTOP after so many reads of the engine's next background turn. */
  stopInNextTurn(reads: number, ms: number): void {
    this.#pause = { reads, ms };
  }

  /** Cancels the faults that have not struck yet. */
  heal(): void {
    this.#pause = null;
    this.holdsCompaction = null;
    this.files.heal();
  }

  #makeEngine(): LogEngine {
    const { world, node, incarnation, log, views } = this;
    const { settings, rank, macKey, bounds, scheduler } = world;
    const { deadlineMs, idleMs, absoluteMs } = settings;
    const mint = createSessionIdGenerator(
      node,
      world.isBest,
      [macKey],
      () => views.current,
      (bytes) => {
        world.rng.bytes(bytes);
        return bytes;
      },
    );
    return new LogEngine({
      node,
      incarnation,
      log,
      rank,
      bounds,
      deadlineMs,
      idleMs,
      absoluteMs,
      keyLifeMs: absoluteMs,
      generateId: (sibling) => {
        const id = mint(sibling);
        if (sibling === null) world.watch.minted(this.address, id, views.current);
        else if (world.rank(sibling, world.wanted).join() !== world.rank(id, world.wanted).join())
          world.fail('placement', `${this.address} renews an id with one that ranks the nodes differently`);
        return id;
      },
      parse: (text) => parseSessionId(text, [macKey]),
      now: () => scheduler.nowMs + epochMs,
      done: (view) => this.control.send({ kind: 'done', view }),
      pace: {
        every: (ms, act) => world.pace.every(ms, () => this.#turn(act)),
        get isQuiet() {
          return world.pace.isQuiet;
        },
        markActive: () => world.pace.markActive(),
        addWork: () => {},
      },
    });
  }

  #turn(act: () => void): void {
    const pause = this.#pause;
    this.#pause = null;
    if (pause === null) {
      act();
      return;
    }
    const { scheduler, fileSystem } = this.world;
    const snapshot = fileSystem.snapshot();
    scheduler.stop(this.process, pause.ms);
    scheduler.first(this.thread, () => this.files.resume(snapshot, pause.reads, act));
  }

  #told(message: FromSupervisor): void {
    if (message.kind === 'stop' && !this.#isStopping) this.#stop();
    if (message.kind !== 'views') return;
    for (const view of message.views) this.world.watch.seesView(this.address, view);
    this.views.apply(message.views, message.deaths);
  }

  /** Drained: finishes its requests, then exits. */
  #stop(): void {
    this.#isStopping = true;
    this.admission.stop();
    this.world.scheduler.every(20, this.thread, () => {
      if (this.running.size > 0) return;
      this.engine.flush();
      this.process.die('self', 'exit 0', []);
    });
  }
}
