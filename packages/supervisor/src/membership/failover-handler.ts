import type { Death, View } from '@limpet/core';
import type { ControlServer } from '../control/control-server.ts';
import type { DeathReport } from '../events/events.ts';
import type { NodeSlot } from '../workers/slot.ts';
import type { WorkerExit } from '../workers/workers.ts';
import type { DeathReports } from './death-reports.ts';
import type { ViewLoop } from './view-loop.ts';

export interface FailoverHandlerParts {
  readonly loop: ViewLoop;
  readonly control: ControlServer;
  readonly deaths: DeathReports;
  /** Whether other nodes take over the sessions of a dead node. */
  readonly hasBuddies: boolean;
  /** Whether the sessions of a dead node end with it. */
  readonly losesSessions: boolean;
}

/** When a worker is proven dead: publishes a view without it, sends a probe and opens a report, all in the same turn. */
export class FailoverHandler {
  readonly #parts: FailoverHandlerParts;
  /** Sessions lost since this supervisor began: an estimate from the last report of each dead worker. */
  readonly total = { sessions: 0, isExact: true };
  /** Missing sessions counted by workers that have died. */
  #unheldBefore = 0;
  #probes = 0;
  #removedIn: { readonly view: View; readonly diskMs: number } | null = null;

  constructor(parts: FailoverHandlerParts) {
    this.#parts = parts;
  }

  /** Call for every view that removes a dead member. */
  published(view: View, diskMs: number): void {
    this.#removedIn = { view, diskMs: round(diskMs) };
  }

  /** Requested sessions that had a valid id but no longer existed. */
  unheld(slots: readonly NodeSlot[]): number {
    return slots.reduce((sum, { life }) => sum + (life?.stats.unheld ?? 0), this.#unheldBefore);
  }

  /** The report as far as it is known, null when the worker was not a member. */
  died({ slot, life, death, error, at }: WorkerExit): DeathReport | null {
    const { loop, deaths, hasBuddies } = this.#parts;
    const { node, incarnation, how, cause } = death;
    const wasMember = loop.isMember(node, incarnation);
    loop.step({ kind: 'died', death });
    const publishedMs = round(performance.now() - at);
    deaths.silent(node, false);
    const removed = this.#removedIn;
    this.#unheldBefore += life.stats.unheld;
    if (!wasMember || removed === null) return null;
    const { view, diskMs } = removed;
    return deaths.begin({
      report: {
        node,
        incarnation,
        pid: life.running.pid,
        how,
        cause,
        error,
        publishedMs,
        diskMs,
        ...this.#count(life.stats.primary),
      },
      view,
      proofAt: at,
      signalAt: life.signal?.at ?? null,
      hasBuddies,
      probe: this.#sendProbe(slot.id),
    });
  }

  /** Publishes this supervisor's first view, without the members that died unsupervised. Returns a report for each. */
  takeOver(dead: readonly { readonly death: Death; readonly error: string | null }[]): readonly DeathReport[] {
    const { loop, deaths, hasBuddies } = this.#parts;
    const proofAt = performance.now();
    loop.step({ kind: 'adopted', dead: dead.map(({ death }) => death) });
    const publishedMs = round(performance.now() - proofAt);
    const removed = this.#removedIn;
    if (removed === null) return [];
    const { view, diskMs } = removed;
    return dead.map(({ death, error }) => {
      const { node, incarnation, how, cause } = death;
      return deaths.begin({
        report: { node, incarnation, pid: null, how, cause, error, publishedMs, diskMs, ...this.#count(null) },
        view,
        proofAt,
        signalAt: null,
        hasBuddies,
        probe: this.#sendProbe(node),
      });
    });
  }

  /** `sessions`: what the dead worker last reported; null when no supervisor was there to hear it. */
  #count(sessions: number | null): Pick<DeathReport, 'lost' | 'lostIsExact'> {
    if (!this.#parts.losesSessions) return { lost: 0, lostIsExact: true };
    this.total.sessions += sessions ?? 0;
    this.total.isExact = false;
    return { lost: sessions, lostIsExact: false };
  }

  /** Has a balancer send a request as a user of the dead node would, to measure the failover time. */
  #sendProbe(node: WorkerExit['death']['node']): number | null {
    const [balancer] = this.#parts.control.of('balancer');
    if (balancer === undefined || (this.#parts.loop.view?.ring.length ?? 0) === 0) return null;
    this.#probes += 1;
    balancer.send({ kind: 'probe', node, sequence: this.#probes });
    return this.#probes;
  }
}

const round = (ms: number): number => Math.round(ms * 10) / 10;
