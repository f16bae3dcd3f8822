import { setTimeout as sleep } from 'node:timers/promises';
import type { RepositoryListener } from '../repository/contract.ts';
import { connectMs } from '../repository/store-health.ts';
import {
  fieldOf,
  findTrackingFault,
  type RedisSettings,
  readSettings,
  type SendToServer,
  type TrackingFault,
} from './redis-tracking.ts';

/** A key of this process in the database of the sessions. Redis reports a flush without its database; the key shows which it was. */
export interface Markers {
  /** Creates a key and returns its name. */
  create(): Promise<string>;
  /** Returns false if the key does not exist. */
  extend(key: string): Promise<boolean>;
}

export interface InvalidationSource {
  /** The connected masters, by address. */
  servers(): ReadonlyMap<string, SendToServer>;
  /** Null in a Cluster, which has one database. */
  markers(): Markers | null;
}

const checkEveryMs = 1_000;
/** How often the settings are read and the marker is extended. */
const refreshEveryMs = 10_000;

/** Decides whether the invalidation messages of Redis can be relied on, and which flushes concern the sessions. */
export class Invalidations {
  readonly #listener: RepositoryListener;
  readonly #source: InvalidationSource;
  readonly #settings = new Map<string, RedisSettings>();
  readonly #faults = new Map<string, TrackingFault>();
  /** Addresses with a check under way: a server that hangs does not delay the others. */
  readonly #checking = new Set<string>();
  #refusal: TrackingFault | null = null;
  #fault: TrackingFault | null = null;
  #marker: string | null = null;
  #isMarking = false;
  #checkAtMs = 0;
  #refreshAtMs = 0;
  #pendingFlush: Promise<unknown> | null = null;

  constructor(listener: RepositoryListener, source: InvalidationSource) {
    this.#listener = listener;
    this.#source = source;
  }

  get isReliable(): boolean {
    return this.#fault === null;
  }

  /** Resolves when the reported flushes are classified. Until then, a missing session must not be restored from memory. */
  get pendingFlush(): Promise<unknown> | null {
    return this.#pendingFlush;
  }

  changed(key: string): void {
    if (this.#fault?.isSpurious !== true) this.#listener.changed(key);
  }

  /** The next connection may lead to another server, so everything is checked again. */
  lost(): void {
    this.#checkAtMs = 0;
    this.#refreshAtMs = 0;
    this.#listener.lost();
  }

  /** The server does not accept CLIENT TRACKING. */
  refused(why: string): void {
    this.#refusal = { why, isSpurious: false };
    this.#update();
  }

  /** In doubt the sessions are dropped from memory: that signs out only users whose session Redis does not have. */
  flushed(): void {
    this.lost();
    const isOurs = Promise.race([this.#isOwnFlush().catch(() => true), sleep(connectMs, true, { ref: false })]);
    const pending = Promise.all([isOurs, this.#pendingFlush]).then(([isEmptied]) => {
      if (isEmptied) this.#listener.emptied();
      if (this.#pendingFlush === pending) this.#pendingFlush = null;
    });
    this.#pendingFlush = pending;
  }

  /** Starts the checks that are due. A check that fails is repeated when it is due again. */
  check(): void {
    const nowMs = performance.now();
    if (this.#refusal !== null || nowMs < this.#checkAtMs) return;
    this.#checkAtMs = nowMs + checkEveryMs;
    if (nowMs >= this.#refreshAtMs) {
      this.#refreshAtMs = nowMs + refreshEveryMs;
      this.#settings.clear();
      this.#keepMarker().catch(() => {});
    }
    const servers = this.#source.servers();
    for (const address of this.#faults.keys()) if (!servers.has(address)) this.#faults.delete(address);
    for (const [address, send] of servers) this.#checkServer(address, send).catch(() => {});
  }

  async #isOwnFlush(): Promise<boolean> {
    const marker = this.#marker;
    const hellos = await Promise.all([...this.#source.servers().values()].map((send) => send(['HELLO', '3'])));
    // A demoted master empties itself before it loads the data of its successor.
    if (hellos.some((hello) => fieldOf(hello, 'role') === 'replica')) return false;
    return marker === null || !(await this.#source.markers()?.extend(marker));
  }

  /** A missing marker is replaced under a new name, so that a flush that is being classified still misses the old one. */
  async #keepMarker(): Promise<void> {
    const markers = this.#source.markers();
    if (markers === null || this.#isMarking) return;
    this.#isMarking = true;
    try {
      if (this.#marker === null || !(await markers.extend(this.#marker))) this.#marker = await markers.create();
    } finally {
      this.#isMarking = false;
    }
  }

  async #checkServer(address: string, send: SendToServer): Promise<void> {
    const known = this.#settings.get(address);
    // After a fault the next refresh is soon enough: each denied command adds to the ACL log of the server.
    if (this.#checking.has(address) || (known !== undefined && this.#faults.has(address))) return;
    this.#checking.add(address);
    try {
      const settings = known ?? (await readSettings(send));
      this.#settings.set(address, settings);
      const fault = await findTrackingFault(send, settings);
      if (fault === null) this.#faults.delete(address);
      else this.#faults.set(address, fault);
      this.#update();
    } finally {
      this.#checking.delete(address);
    }
  }

  #update(): void {
    const fault = this.#refusal ?? [...this.#faults.values()][0] ?? null;
    if (fault?.why === this.#fault?.why) return;
    this.#fault = fault;
    this.#listener.lost();
    this.#listener.notice(
      fault === null
        ? 'client-side caching is on again'
        : `client-side caching is off, so each request reads from Redis: ${fault.why}`,
    );
  }
}
