import type { Welcome } from '@limpet/config';
import { defaultConfig, shareConfig } from '@limpet/config';
import {
  bounds,
  createFirstRankTest,
  createRank,
  type Death,
  type FirstRankTest,
  formatAddress,
  formatViewNumber,
  type NodeId,
  nodeIdAt,
  type PlacementRules,
  parseReplayables,
  type Rank,
  type RequestId,
  type RequestLogBounds,
  type SipKey,
  sipKey,
  type View,
} from '@limpet/core';
import type { OrphanProcess } from '@limpet/supervisor';
import { ClusterChecker } from '../checkers/cluster-checker.ts';
import { DurabilityChecker } from '../checkers/durability-checker.ts';
import { HistoryChecker } from '../checkers/history-checker.ts';
import type { Invariant } from '../checkers/invariants.ts';
import { Coverage } from '../faults/coverage.ts';
import type { TargetedFaults } from '../faults/targeted-faults.ts';
import { FileSystem } from '../machine/file-system.ts';
import { enterWorld } from '../machine/host.ts';
import { Network } from '../machine/network.ts';
import { Process } from '../machine/process.ts';
import { Rng } from '../machine/rng.ts';
import { Scheduler, type Thread } from '../machine/scheduler.ts';
import { Trace } from '../machine/trace.ts';
import { SimBalancer } from './balancer.ts';
import { Disk } from './disk.ts';
import { QuietPace } from './quiet-pace.ts';
import { writeRestingSessions } from './resting-sessions.ts';
import { type SimSettings, tightBounds } from './settings.ts';
import { Supervisor } from './supervisor.ts';
import { Worker } from './worker.ts';

const sharedDefaults = shareConfig(defaultConfig(), false);

/** One simulated machine with a whole cluster on it. */
export class World {
  readonly settings: SimSettings;
  readonly scheduler: Scheduler = new Scheduler((error) => this.crashed(error));
  readonly rng: Rng;
  readonly network: Network;
  readonly log: Trace;
  readonly disk = new Disk();
  readonly pace = new QuietPace(this);
  readonly watch = new ClusterChecker(this);
  readonly history: HistoryChecker;
  readonly ledger = new DurabilityChecker(this);
  readonly fileSystem: FileSystem;
  readonly coverage = new Coverage();
  readonly counts: Record<string, number> = {};
  readonly rank: Rank;
  readonly isBest: FirstRankTest;
  readonly macKey: SipKey;
  readonly welcome: Welcome;
  readonly bounds: RequestLogBounds;
  readonly replayable = parseReplayables(['POST /declared']);
  /** Every incarnation there ever was. */
  readonly workers = new Map<string, Worker>();
  readonly #nodes = new Map<NodeId, { incarnation: number; process: Process | null }>();
  readonly #balancers = new Map<string, { incarnation: number; balancer: SimBalancer | null }>();
  supervisor: Supervisor | null = null;
  /** What the operator wants. */
  wanted: readonly NodeId[];
  readonly out = new Set<NodeId>();
  /** Where the operator wants sessions to live; null: nothing was said. */
  homing: PlacementRules | null = null;
  /** Whether or not it is on disk. */
  newestView: View | null = null;
  /** Nodes that are not started again for now. */
  readonly keptDown = new Set<NodeId>();
  balancers: readonly SimBalancer[] = [];
  living: readonly Worker[] = [];
  readonly #unproven = new Set<string>();
  failure: string | null = null;
  /** Looks for the moment to strike. */
  aim: TargetedFaults | null = null;
  /** Until then no further worker is killed: deleted files outlive only the processes that have them open. */
  calmUntilMs = 0;
  #supervisors = 0;
  readonly #ids: Rng;

  constructor(settings: SimSettings, keepsLog: boolean) {
    this.settings = settings;
    this.fileSystem = new FileSystem(settings.room === null ? undefined : Math.ceil(settings.room.budgetBytes / 0.9));
    this.bounds = settings.isTight ? tightBounds : bounds;
    this.rng = new Rng(settings.seed, 1);
    this.#ids = new Rng(settings.seed, 2);
    this.network = new Network(this.scheduler, new Rng(settings.seed, 3), settings.delays);
    this.log = new Trace(() => this.scheduler.nowMs, keepsLog);
    this.history = new HistoryChecker(this);
    const rankKey = new Uint8Array(16).fill(7);
    const macKey = new Uint8Array(16).fill(9);
    this.macKey = sipKey(macKey);
    this.rank = createRank(sipKey(rankKey));
    this.isBest = createFirstRankTest(sipKey(rankKey));
    const { deadlineMs, idleMs, absoluteMs, nodeRequests, queueTimeoutMs } = settings;
    this.welcome = {
      ...sharedDefaults,
      hasNodes: true,
      kind: 'welcome',
      rankKey,
      macKeys: [macKey],
      cookieName: 'limpet',
      proofKey: rankKey,
      deadlineMs,
      idleMs,
      absoluteMs,
      clientLimits: { ...sharedDefaults.clientLimits, nodeRequests, queueTimeoutMs },
      replayable: ['POST /declared'],
    };
    this.wanted = Array.from({ length: settings.nodes }, (_, at) => nodeIdAt(at + 1));
    const random = new Rng(settings.seed, 4);
    enterWorld({
      scheduler: this.scheduler,
      random: () => random.next(),
      warned: (warning) => this.#warned(warning),
    });
  }

  start(): void {
    if (this.settings.room !== null) writeRestingSessions(this, this.settings.room);
    this.startSupervisor();
    for (let at = 1; at <= this.settings.balancers; at += 1) this.startBalancer(`b${at}`);
  }

  /** Code below the app says what it could not throw: an error of ours is foreseen, any other is a bug. */
  #warned(warning: string | Error): void {
    if (warning instanceof Error && !('code' in warning)) this.crashed(warning);
    this.log.line('warning', String(warning));
  }

  // ——— For the parts ———

  /** Runs `make` so that the timers it sets belong to the thread. */
  as<T>(thread: Thread, make: () => T): T {
    const before = this.scheduler.current;
    this.scheduler.current = thread;
    try {
      return make();
    } finally {
      this.scheduler.current = before;
    }
  }

  requestId(): RequestId {
    return this.#ids.hex() as RequestId;
  }

  supervisorPort() {
    const { supervisor } = this;
    if (supervisor === null || !supervisor.process.isAlive) return null;
    return { thread: supervisor.thread, listen: () => supervisor.listen() };
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** The first failure counts. Code that runs on after its process was killed within an event has no effect, and is not judged. */
  fail(invariant: Invariant, what: string): void {
    if (this.scheduler.current?.process.isAlive !== false) this.failure ??= `${invariant}: ${what}`;
  }

  /** The product threw what it must never throw. */
  crashed(error: unknown): void {
    this.fail('crash', error instanceof Error ? (error.stack ?? error.message) : String(error));
  }

  // ——— Processes ———

  get allNodes(): readonly NodeId[] {
    return [...this.#nodes.keys()];
  }

  balancerOf(name: string): SimBalancer | null {
    return this.#balancers.get(name)?.balancer ?? null;
  }

  startSupervisor(): void {
    this.#supervisors += 1;
    const process = new Process(`s${this.#supervisors}`);
    this.log.line('supervisor', 'starts');
    process.whenDead(() => this.log.line('supervisor', 'ends: SIGKILL'));
    this.supervisor = new Supervisor(this, process);
  }

  startBalancer(name: string): void {
    const slot = this.#balancers.get(name) ?? { incarnation: 0, balancer: null };
    this.#balancers.set(name, slot);
    slot.incarnation += 1;
    const process = new Process(`${name}.${slot.incarnation}`);
    slot.balancer = new SimBalancer(this, process, name, slot.incarnation);
    this.balancers = [...this.balancers, slot.balancer];
    process.whenDead(() => {
      this.balancers = this.balancers.filter((each) => each.process !== process);
      this.#whenBack(20, 100, () => this.startBalancer(name));
    });
  }

  /** Only a living supervisor starts anything, and only when it has taken over. */
  #whenBack(low: number, high: number, run: () => void): void {
    const again = () => {
      const { supervisor } = this;
      const isServing = supervisor?.process.isAlive && !supervisor.process.isStopped && supervisor.membership !== null;
      if (isServing) run();
      else this.scheduler.at(25, null, again);
    };
    this.scheduler.at(this.rng.between(low, high), null, again);
  }

  spawn(node: NodeId): void {
    const slot = this.#nodes.get(node) ?? { incarnation: 0, process: null };
    this.#nodes.set(node, slot);
    slot.incarnation += 1;
    const { incarnation } = slot;
    const address = formatAddress({ id: node, incarnation });
    const process = new Process(address);
    slot.process = process;
    process.whenDead(() => this.#died(address, node, incarnation, process));
    this.supervisor?.started(node, incarnation);
    this.log.line(address, 'starts');
    const worker = new Worker(this, process, node, incarnation);
    this.workers.set(address, worker);
    this.living = [...this.living, worker];
    this.aim?.sees('start', worker);
  }

  killByDecision(address: string, why: string): void {
    const worker = this.workers.get(address);
    const process = worker?.process ?? this.balancers.find((each) => each.process.name === address)?.process;
    if (!process?.isAlive) return;
    this.count(`killed by the supervisor: ${why}`);
    if (worker !== undefined && why !== 'too far behind') this.watch.kills(worker, why);
    process.die(why === 'blocked' ? 'self' : 'killed', `killed by the supervisor (${why})`, null);
  }

  #died(address: string, node: NodeId, incarnation: number, process: Process): void {
    this.log.line(address, `ends: ${process.end?.how}`);
    this.living = this.living.filter((worker) => worker.process !== process);
    if (process.end?.how !== 'exit 0') {
      this.count('workers killed');
      this.ledger.crashed(address);
    }
    this.#unproven.add(address);
    this.scheduler.at(this.rng.between(0.3, 6), null, () => this.#prove(address, node, incarnation, process));
  }

  isMember(address: string): boolean {
    const view = this.newestView;
    return view !== null && Object.values(view.members).some((member) => formatAddress(member) === address);
  }

  /** The supervisor's look at /proc, at once: a balancer saw a connection end. */
  lookAt(address: string): void {
    const worker = this.workers.get(address);
    if (worker !== undefined && !worker.process.isAlive)
      this.#prove(address, worker.node, worker.incarnation, worker.process);
  }

  #prove(address: string, node: NodeId, incarnation: number, process: Process): void {
    const { supervisor } = this;
    if (!this.#unproven.has(address)) return;
    if (supervisor === null || !supervisor.process.isAlive) return;
    this.scheduler.at(0, supervisor.thread, () => {
      this.#unproven.delete(address);
      supervisor.died(node, incarnation, process.end);
      if (this.isWanted(node)) this.#restart(node);
    });
  }

  isWanted(node: NodeId): boolean {
    return this.wanted.includes(node) && !this.out.has(node);
  }

  /** Not before the death of the one before is proven: nothing is started under a name that a view still has for another. */
  #restart(node: NodeId): void {
    this.#whenBack(5, 60, () => {
      const slot = this.#nodes.get(node);
      const isFree = slot?.process?.isAlive !== true && !this.#unproven.has(slot?.process?.name ?? '');
      if (this.isWanted(node) && isFree && !this.keptDown.has(node)) this.spawn(node);
    });
  }

  /** After a reattachment: what died before it, and so is none of those that were left, is started again. */
  startMissing(supervisor: Supervisor): void {
    for (const address of this.#unproven) if (!supervisor.knows(address)) this.#unproven.delete(address);
    for (const node of this.wanted) if (this.isWanted(node)) this.#restart(node);
  }

  leftProcesses(): readonly OrphanProcess[] {
    const left: OrphanProcess[] = [];
    for (const { node, incarnation, process } of this.workers.values()) {
      if (process.isAlive) left.push({ role: 'worker', name: node, incarnation });
    }
    for (const [name, { incarnation, balancer }] of this.#balancers) {
      if (balancer?.process.isAlive) left.push({ role: 'balancer', name, incarnation });
    }
    return left;
  }

  // ——— The operator ———

  drain(node: NodeId): void {
    this.out.add(node);
    this.supervisor?.membershipStep({ kind: 'drain', node });
  }

  undrain(node: NodeId): void {
    this.out.delete(node);
    this.supervisor?.membershipStep({ kind: 'undrain', node });
    this.#restart(node);
  }

  scale(nodes: readonly NodeId[]): void {
    this.wanted = nodes;
    this.supervisor?.membershipStep({ kind: 'want', nodes });
    for (const node of nodes) this.#restart(node);
  }

  rehome(homing: PlacementRules): void {
    this.homing = homing;
    this.log.line('faults', () => `rehome ${JSON.stringify(homing)}`);
    this.supervisor?.membershipStep({ kind: 'rules', rules: homing });
  }

  /** The version that a node runs, through all its incarnations. */
  versionSlotOf(node: NodeId): number {
    return this.settings.hasVersionSlots && Number(node.slice(1)) % 2 === 0 ? 1 : 0;
  }

  // ——— Views ———

  published(view: View, before: View | null, deaths: readonly Death[]): void {
    const leaving = view.leaving.length === 0 ? '' : `, leaving ${view.leaving.join(' ')}`;
    const dead = deaths.map((death) => `, dead ${death.node}.${death.incarnation}`).join('');
    this.log.view(
      `${formatViewNumber(view)}: ${view.ring.map((id) => formatAddress(view.members[id] ?? { id, incarnation: 0 })).join(' ') || 'empty ring'}${leaving}${dead}`,
    );
    this.newestView = view;
    this.count('views');
    const [leaver] = view.leaving.flatMap((id) => view.members[id] ?? []);
    const from = leaver === undefined ? null : (this.workers.get(formatAddress(leaver)) ?? null);
    this.aim?.sees(from === null ? 'view' : 'leaving', from);
    this.watch.published(before, view, deaths);
  }
}
