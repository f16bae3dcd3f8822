import { setImmediate as nextTurn } from 'node:timers/promises';
import { isIdempotent, logKeptMs } from '@limpet/core';
import type { Destination } from '../limits/concurrency.ts';
import { type GatePass, StartGate } from '../limits/start-gate.ts';
import type { SessionPlace } from '../rules/session-place.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { ProxyRequest } from './request.ts';

/** The session's request before this one, if it has not run and this one could overtake it. */
export function findEarlier(cluster: ClusterState, { sessionPermit }: ProxyRequest): SessionPlace<Destination> | null {
  const earlier = sessionPermit?.place.earlier ?? null;
  if (earlier === null) return null;
  const { target } = earlier;
  return target === null || target.holdsNext || cluster.deathOf(target.member) !== null ? earlier : null;
}

/** The waits of a request that cannot be sent to a node at once. */
export class RequestHold {
  /** It has waited while no worker could take it. */
  hasLackedWorker = false;
  /** It is let in with others that have waited for a start. A worker reads new connections in their order, and open ones in any. */
  needsNewConnection = false;
  /** Set once it has passed the `StartGate`. */
  leaveStartGate: GatePass | null = null;
  readonly #cluster: ClusterState;
  readonly #request: ProxyRequest;
  /** The number of attempts that had run when the request last waited for a start. */
  #runsAtWait: number | null = null;

  constructor(cluster: ClusterState, request: ProxyRequest) {
    this.#cluster = cluster;
    this.#request = request;
  }

  /** Resolves when the request can be sent or is unwanted, and with false if no node has come in time. */
  async untilSendable(): Promise<boolean> {
    const [cluster, request] = [this.#cluster, this.#request];
    // A request without a connection has no order to keep.
    let isInTurn = request.down.connection === undefined;
    while (!request.isUnwanted) {
      if (!cluster.hasReadyNodes) {
        if (!(await this.#untilNodes())) return request.isUnwanted;
      } else if (findEarlier(cluster, request) !== null) await this.#untilEarlierMoves();
      else if (isInTurn) break;
      else {
        await inArrivalOrder(request.receivedMs);
        this.leaveStartGate?.(null);
        this.needsNewConnection = this.hasLackedWorker || cluster.startGate?.hasWaiting === true;
        this.leaveStartGate = (await cluster.startGate?.enter(request.receivedMs)) ?? null;
        // A callback for each request, because undici, which sends uploads, connects some promises later than the pool does.
        if (this.needsNewConnection) await nextTurn();
        isInTurn = true;
      }
    }
    return true;
  }

  /**
   * While no node is ready, or when the only one has not taken the request because it restarts, waits as long as the app needs to start.
   * That is not charged to the deadline. It is granted once, and to an idempotent request again after each attempt that may have run.
   */
  async untilStarted(): Promise<void> {
    const cluster = this.#cluster;
    const isServing = (): boolean => cluster.hasReadyNodes && !cluster.isRestarting;
    const { settings, attempts, head } = this.#request;
    const runs = isIdempotent(head.method) ? attempts.runs : 0;
    if (isServing() || this.#runsAtWait === runs) return;
    this.#runsAtWait = runs;
    // A write that may have run has to come back while the session log remembers its id.
    const maxMs = attempts.prior === null || isIdempotent(head.method) ? Infinity : logKeptMs(settings) / 2;
    // The time changes when a deploy begins, and is 0 once the app has shown that it does not start.
    const startWaitMs = (): number => (cluster.settings ?? settings).startWaitMs ?? 0;
    await this.#untilWorker(() => isServing() || startWaitMs() === 0, Math.min(startWaitMs(), maxMs));
  }

  async #untilNodes(): Promise<boolean> {
    await this.untilStarted();
    const request = this.#request;
    return request.waitFor(this.#untilWorker(() => this.#cluster.hasReadyNodes, request.waitLeftMs));
  }

  /** A read whose client leaves gives up its place among the waiting at once, because their number is limited. */
  async #untilWorker(isMet: () => boolean, ms: number): Promise<boolean> {
    const request = this.#request;
    this.hasLackedWorker = true;
    if (request.isUnwanted) return false;
    if (!isMet() && this.#cluster.startGate?.isUsed !== false) this.#cluster.startGate = new StartGate();
    const unwanted = new AbortController();
    request.down.listener = { clientLeft: () => request.isUnwanted && unwanted.abort() };
    const hasMet = await this.#cluster.until(isMet, ms, unwanted.signal);
    request.down.listener = null;
    return hasMet;
  }

  /** The earlier request's own time limits end this wait. */
  async #untilEarlierMoves(): Promise<void> {
    await this.untilStarted();
    const earlier = findEarlier(this.#cluster, this.#request);
    if (earlier === null) return;
    const moved = new Promise<void>((wake) => earlier.onNextChange(wake));
    // The time that a worker takes to get to a request is not charged to any deadline.
    await (earlier.target?.holdsNext ? moved : this.#request.waitFor(moved));
  }
}

/** The requests whose waits have ended in this turn of the event loop. */
const released: { readonly receivedMs: number; readonly resume: () => void }[] = [];

/** One event ends the waits of many requests, in any order. Resolves at the end of the turn, for all of them in the order of their arrival. */
function inArrivalOrder(receivedMs: number): Promise<void> {
  if (released.length === 0)
    setImmediate(() => {
      for (const { resume } of released.splice(0).sort((a, b) => a.receivedMs - b.receivedMs)) resume();
    });
  return new Promise((resume) => released.push({ receivedMs, resume }));
}
