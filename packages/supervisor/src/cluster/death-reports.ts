import { compareViews, type Death, formatAddress, type ToSupervisor, type View, type ViewNumber } from '@limpet/core';
import type { DeathReport } from '../base/events.ts';
import { defer } from '../base/waiting.ts';
import type { CurrentLog } from '../session-log/current-log.ts';

/** How long the command and the log wait for the figures of a death. The report in `status` also gets those that come later. */
export const deathReportMs = 10_000;
/** Reports kept for `status`. */
const reportsMax = 20;

/** What a report waits for: the probe's result, the end of the takeover, and the node's return. */
type AwaitedEvent = 'probe' | 'takeover' | 'return';

interface OpenReport {
  readonly draft: { -readonly [Key in keyof DeathReport]: DeathReport[Key] };
  readonly provenAt: number;
  readonly reportedSessions: number | null;
  /** What each worker has said that it took over. The report gets these counts when all have come. */
  readonly took: Record<string, number>;
  /** Whether these counts will add up to all its sessions. */
  isCountable: boolean;
  readonly final: PromiseWithResolvers<DeathReport>;
  readonly timer: NodeJS.Timeout;
  /** The report is complete when this is empty. */
  readonly awaited: Set<AwaitedEvent>;
  /** `final` has resolved, which it does after `deathReportMs` even if the report is not complete. */
  isGiven: boolean;
}

/** What is known of a death in the turn that proves it. Times are on the monotonic clock. */
interface ProvenDeath {
  readonly death: Death;
  readonly facts: Pick<
    DeathReport,
    'pid' | 'error' | 'lost' | 'lostIsExact' | 'ownSessions' | 'downMs' | 'isRequested'
  >;
  /** The view without the dead node, and the time that writing it took. */
  readonly view: View;
  readonly diskMs: number;
  readonly provenAt: number;
  readonly signalAt: number | null;
  /** Whether other nodes take its sessions over. */
  readonly hasBuddies: boolean;
  /** How many sessions the worker last reported. */
  readonly reportedSessions: number | null;
  /** Whether all those were in its own log, which is the one whose sessions the other workers count. */
  readonly hadTakenOver: boolean;
  /** Whether a buddy could serve one of its users; null if no node is left. */
  readonly probe: Promise<boolean> | null;
}

/** Collects the figures of each death from the workers and balancers. */
export class DeathReports {
  /** The reports that are not complete. */
  readonly #open = new Set<OpenReport>();
  readonly #recent: OpenReport['draft'][] = [];

  /** The newest last. */
  get recent(): readonly DeathReport[] {
    return this.#recent.map((draft) => ({ ...draft }));
  }

  /** `final` resolves when every figure is known, or after `deathReportMs`. */
  open(proven: ProvenDeath): { readonly report: DeathReport; readonly final: Promise<DeathReport> } {
    const { death, view, provenAt, signalAt, hasBuddies, probe } = proven;
    const awaited = new Set<AwaitedEvent>(['return']);
    if (probe !== null) awaited.add('probe');
    if (hasBuddies) awaited.add('takeover');
    const open: OpenReport = {
      draft: {
        node: death.node,
        incarnation: death.incarnation,
        how: death.how,
        cause: death.cause,
        ...proven.facts,
        publishedMs: msSince(provenAt),
        diskMs: toTenths(proven.diskMs),
        at: Date.now(),
        view: { term: view.term, number: view.number },
        sessions: null,
        successor: view.ring.length === 0 ? 'next-worker' : hasBuddies ? 'buddies' : 'others',
        took: {},
        detectedMs: signalAt === null ? null : toTenths(provenAt - signalAt),
        servedAfterMs: null,
        copiesAfterMs: null,
        backAfterMs: null,
        complete: false,
      },
      provenAt,
      reportedSessions: proven.reportedSessions,
      took: {},
      isCountable: proven.hadTakenOver,
      final: defer(),
      timer: setTimeout(() => this.#give(open), deathReportMs),
      awaited,
      isGiven: false,
    };
    void probe?.then((isServed) => {
      if (!this.#open.has(open)) return;
      awaited.delete('probe');
      if (isServed) open.draft.servedAfterMs = msSince(signalAt ?? provenAt);
      this.#finishIfComplete(open);
    });
    this.#open.add(open);
    this.#recent.push(open.draft);
    if (this.#recent.length > reportsMax) this.#recent.shift();
    for (const old of this.#open) if (old.isGiven && !this.#recent.includes(old.draft)) this.#open.delete(old);
    return { report: { ...open.draft }, final: open.final.promise };
  }

  /** A worker has taken over all sessions that `view` gives it. */
  recordTakeover(node: string, { view, took = {} }: ToSupervisor & { readonly kind: 'done' }): void {
    for (const open of this.#unsettledIn(view)) {
      const count = took[`${open.draft.node}.${open.draft.incarnation}`] ?? 0;
      // The node's own next worker takes over, too: after the death of all workers there is no other.
      if (count > 0 || node !== open.draft.node) open.took[node] = Math.max(count, open.took[node] ?? 0);
    }
  }

  /** Every member has taken over its sessions in this view. Returns the reports whose buddies have thereby finished. */
  recordSettled(view: ViewNumber): readonly DeathReport[] {
    return this.#unsettledIn(view).flatMap((open) => {
      const { draft, took, isCountable, reportedSessions } = open;
      const counted = sumOf(Object.values(took)) + (draft.lost ?? 0);
      open.awaited.delete('takeover');
      draft.took = took;
      draft.sessions = isCountable ? counted : Math.max(counted, reportedSessions ?? 0);
      draft.copiesAfterMs = msSince(open.provenAt);
      this.#finishIfComplete(open);
      return draft.successor === 'buddies' ? [{ ...draft }] : [];
    });
  }

  /** The node is in the ring again. */
  recordJoined(node: string, incarnation: number): void {
    const isBack = (draft: DeathReport): boolean =>
      draft.node === node && incarnation > draft.incarnation && draft.backAfterMs === null;
    for (const open of this.#open) {
      if (!isBack(open.draft)) continue;
      open.awaited.delete('return');
      open.draft.backAfterMs = msSince(open.provenAt);
      this.#finishIfComplete(open);
    }
    // The report of a node that was kept down is complete before the return, and `status` still shows it.
    for (const draft of this.#recent) if (isBack(draft)) draft.backAfterMs = Date.now() - draft.at;
  }

  /** A further member has died, and with it its count of what it has taken over. */
  recordLostCount(): void {
    for (const open of this.#open) open.isCountable = false;
  }

  /** The node stays down, so the report of its death does not wait for its return. */
  stopAwaiting(node: string): void {
    for (const open of this.#open) {
      if (open.draft.node !== node) continue;
      open.awaited.delete('return');
      // Nobody takes its sessions over meanwhile.
      if (open.draft.successor === 'next-worker') open.awaited.delete('takeover');
      this.#finishIfComplete(open);
    }
  }

  /** Finishes the open reports as they are, because the cluster is stopping. */
  close(): void {
    for (const open of this.#open) this.#give(open);
    this.#open.clear();
  }

  #unsettledIn(view: ViewNumber): readonly OpenReport[] {
    return [...this.#open].filter(
      ({ awaited, draft }) => awaited.has('takeover') && compareViews(view, draft.view) >= 0,
    );
  }

  #finishIfComplete(open: OpenReport): void {
    if (open.awaited.size > 0) return;
    open.draft.complete = true;
    this.#open.delete(open);
    this.#give(open);
  }

  #give(open: OpenReport): void {
    const { draft, timer, final, reportedSessions, awaited } = open;
    open.isGiven = true;
    clearTimeout(timer);
    // The worker may have got its first sessions since its last report.
    draft.sessions ??= awaited.has('takeover') ? reportedSessions || null : reportedSessions;
    final.resolve({ ...draft });
  }
}

/** The sessions that have ended with their workers since this supervisor began, estimated from the last report of each. */
export class LostSessions {
  total = 0;
  isExact = true;
  /** Requested sessions that did not exist, as counted by workers that have died since. */
  missingAtDead = 0;
  /** Whether the sessions of a dead node end with it. */
  readonly #endWithNode: boolean;
  readonly #log: CurrentLog | null;
  /** The sessions of each dead worker whose deleted log the others have yet to restore. */
  readonly #unrestored = new Map<string, number>();

  constructor(endWithNode: boolean, log: CurrentLog | null) {
    this.#endWithNode = endWithNode;
    this.#log = log;
  }

  /** The survivors have written the sessions of all earlier deaths to their own logs. */
  markRestored(): void {
    this.#unrestored.clear();
  }

  /** `sessions`: what the dead worker last reported; null if no supervisor was there to hear it. */
  count(death: Death, sessions: number | null, view: View): Pick<DeathReport, 'lost' | 'lostIsExact'> {
    const lost = this.#endWithNode ? sessions : this.#countLostWithLogs(death, sessions, view);
    if (lost === 0 && !this.#endWithNode) return { lost, lostIsExact: true };
    this.total += lost ?? 0;
    this.isExact = false;
    return { lost, lostIsExact: false };
  }

  /** Deleted files are lost with the last member that had them open. Null: some are, with an unknown number of sessions. */
  #countLostWithLogs({ node: id, incarnation }: Death, sessions: number | null, view: View): number | null {
    const unrestored = this.#unrestored;
    if (sessions !== 0) unrestored.set(formatAddress({ id, incarnation }), sessions ?? Number.NaN);
    for (const address of unrestored.keys()) if (!this.#log?.isIncomplete(address)) unrestored.delete(address);
    if (Object.keys(view.members).length > 0) return 0;
    const lost = sumOf([...unrestored.values()]);
    unrestored.clear();
    return Number.isNaN(lost) ? null : lost;
  }
}

const sumOf = (counts: readonly number[]): number => counts.reduce((sum, count) => sum + count, 0);
const toTenths = (ms: number): number => Math.round(ms * 10) / 10;
const msSince = (atMs: number): number => toTenths(performance.now() - atMs);
