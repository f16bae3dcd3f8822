import type { NodeId } from '@limpet/core';
import { statsMs } from '../limits/limits.ts';
import type { NodeConnections } from './upstream-connections.ts';

/** A node that has requests, and has responded to none for this long, is reported as awaited. */
export const awaitedAfterMs = 50;
/** It is reported again this often, as it is for a long poll or an event stream. */
export const awaitedAgainMs = 250;
/** A balancer counts as serving for this long after its last request. */
export const servingMs = 2_500;

export interface RequestWatchParts {
  nodes(): Iterable<Pick<NodeConnections, 'member' | 'inFlight' | 'tunnels' | 'responses'>>;
  onAwaited(nodes: readonly NodeId[]): void;
  /** Called every `statsMs` while the balancer is serving, and once when it no longer is. */
  onBeat(): void;
}

/**
 * The only timers that requests cause in a quiet cluster, which has no heartbeats of workers. A request that waits shows a worker that may
 * hang, and the beats of a serving balancer show that it does not hang itself.
 */
export class RequestWatch {
  readonly #parts: RequestWatchParts;
  /** The number of each node's responses at the last check. */
  readonly #responses = new Map<NodeId, number>();
  #checkTimer: NodeJS.Timeout | undefined;
  #isCheckSoon = false;
  #beatTimer: NodeJS.Timeout | null = null;
  /** Counted in beats, because each request resets it. */
  #quietMs = 0;

  constructor(parts: RequestWatchParts) {
    this.#parts = parts;
  }

  get isServing(): boolean {
    return this.#beatTimer !== null;
  }

  /** Call for each request that goes to a node. */
  begin(): void {
    this.#quietMs = 0;
    if (!this.#isCheckSoon) this.#checkAfter(awaitedAfterMs);
    if (this.#beatTimer !== null) return;
    this.#beatTimer = setInterval(() => this.#beat(), statsMs).unref();
    // Not now, so that the request leaves first.
    setImmediate(() => this.#parts.onBeat());
  }

  stop(): void {
    clearTimeout(this.#checkTimer);
    this.#stopBeats();
  }

  #checkAfter(ms: number): void {
    clearTimeout(this.#checkTimer);
    this.#isCheckSoon = ms === awaitedAfterMs;
    this.#checkTimer = setTimeout(() => this.#check(), ms).unref();
  }

  #check(): void {
    const awaited: NodeId[] = [];
    let busyNodes = 0;
    for (const { member, inFlight, tunnels, responses } of this.#parts.nodes()) {
      const isBusy = inFlight > tunnels;
      if (isBusy) busyNodes += 1;
      if (isBusy && responses.requests === (this.#responses.get(member.id) ?? 0)) awaited.push(member.id);
      this.#responses.set(member.id, responses.requests);
    }
    this.#isCheckSoon = false;
    if (busyNodes === 0) return;
    this.#quietMs = 0;
    this.#checkAfter(busyNodes > awaited.length ? awaitedAfterMs : awaitedAgainMs);
    if (awaited.length > 0) this.#parts.onAwaited(awaited);
  }

  #beat(): void {
    this.#quietMs += statsMs;
    if (this.#quietMs > servingMs) this.#stopBeats();
    this.#parts.onBeat();
  }

  #stopBeats(): void {
    if (this.#beatTimer !== null) clearInterval(this.#beatTimer);
    this.#beatTimer = null;
  }
}
