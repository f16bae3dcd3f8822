import { hasMember, type NodeId, type View, type ViewNumber } from '@limpet/core';
import type { AppVersion } from '@limpet/supervisor';
import { Process } from '../machine/process.ts';
import { Thread } from '../machine/scheduler.ts';
import type { Build, OperationsWorld } from './world.ts';

/** What the supervisor learns of a worker. */
export type WorkerReport =
  { readonly kind: 'connected' | 'ready' | 'closed' | 'dead' } | { readonly kind: 'done'; readonly view: ViewNumber };

/** A worker that stands by serves again after this time, because its supervisor may have died. */
const holdMs = 2_000;

/** A worker as far as operations can tell: it starts, follows views and ends. It has no sessions. */
export class ModelWorker {
  readonly node: NodeId;
  readonly incarnation: number;
  readonly version: AppVersion;
  readonly build: Build;
  readonly process: Process;
  /** Null while it has no supervisor. */
  link: ((report: WorkerReport) => void) | null = null;
  isConnected = false;
  runsApp = false;
  readyAtMs: number | null = null;
  isStopping = false;
  hasClosedServer = false;
  /** It has run during a changeover. */
  mayOverlap = false;
  /** It has ended because it was told to. */
  isOrderly = false;
  readonly #world: OperationsWorld;
  readonly #thread: Thread;
  #isInRing = false;
  #holdsUntilMs = 0;
  /** Requests that have begun while it was in the ring run until then. */
  #busyUntilMs = 0;

  constructor(world: OperationsWorld, node: NodeId, incarnation: number, version: AppVersion) {
    this.#world = world;
    this.node = node;
    this.incarnation = incarnation;
    this.version = version;
    this.build = world.buildOf(version);
    this.process = new Process(`${node}.${incarnation}`);
    this.#thread = new Thread(this.process.name, this.process, false);
    this.process.whenDead(() =>
      world.scheduler.at(world.rng.between(0, 20), null, () => this.link?.({ kind: 'dead' })),
    );
    this.#after(30, 150, () => {
      this.isConnected = this.link !== null;
      this.link?.({ kind: 'connected' });
    });
  }

  /** Its app may be handling a request. */
  get serves(): boolean {
    const { nowMs } = this.#world;
    return this.process.isAlive && (this.#isInRing ? nowMs >= this.#holdsUntilMs : nowMs < this.#busyUntilMs);
  }

  run(): void {
    if (this.runsApp) return;
    this.runsApp = true;
    const { rng, settings } = this.#world;
    const timeoutMs = settings.options.readyTimeoutMs;
    if (this.build === 'throws') this.#after(10, 500, () => this.crash());
    else if (this.build === 'slow') this.#after(0.5 * timeoutMs, 0.9 * timeoutMs, () => this.#listen());
    else if (this.build !== 'overdue') this.#after(20, 600, () => this.#listen());
    else if (rng.chance(0.5)) this.#after(1.1 * timeoutMs, 1.9 * timeoutMs, () => this.#listen());
  }

  #listen(): void {
    this.readyAtMs = this.#world.nowMs;
    this.link?.({ kind: 'ready' });
    if (this.build === 'crashes') this.#after(50, 4_000, () => this.#world.isHealed || this.crash());
  }

  crash(): void {
    this.#world.trouble(this.process.name, 'crashes');
    this.process.die('self', 'exit 1', []);
  }

  closeServer(): void {
    this.hasClosedServer = true;
    this.link?.({ kind: 'closed' });
  }

  receive(view: View): void {
    const { node, incarnation } = this;
    const { nowMs, rng } = this.#world;
    const isMember = hasMember(view, node, incarnation);
    const isInRing = isMember && view.ring.includes(node);
    if (this.serves && this.#isInRing && !isInRing) this.#busyUntilMs = nowMs + rng.between(1, 300);
    this.#isInRing = isInRing;
    if (isMember) this.#after(1, 200, () => this.link?.({ kind: 'done', view }));
  }

  standBy(graceMs: number, reply: () => void): void {
    this.#after(1, graceMs, () => {
      this.#holdsUntilMs = this.#world.nowMs + holdMs;
      reply();
    });
  }

  serve(): void {
    this.#holdsUntilMs = 0;
  }

  stop(drainMs: number): void {
    const { rng, settings } = this.#world;
    this.isStopping = true;
    this.#after(5, rng.chance(0.7) ? 100 : drainMs + settings.options.ownEndMs, () => {
      this.isOrderly = true;
      this.process.die('self', 'exit 0', []);
    });
  }

  /** Only some apps end at SIGTERM. */
  signal(signal: 'SIGTERM' | 'SIGKILL'): void {
    if (signal === 'SIGKILL' || this.#world.rng.chance(0.3)) this.process.die('killed', signal, null);
  }

  #after(fromMs: number, toMs: number, run: () => void): void {
    this.#world.scheduler.at(this.#world.rng.between(fromMs, toMs), this.#thread, run);
  }
}
