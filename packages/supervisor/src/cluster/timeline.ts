import { formatDuration } from '@limpet/config';
import { ownSessionsFate, type View, withHappening } from '@limpet/core';
import type { Happening, HappeningKind } from '../base/api-types.ts';
import { type ClusterEvent, type DeathReport, kindOfError, type OperationChange, openReport } from '../base/events.ts';
import type { CountedMove } from '../metrics/move-counter.ts';

const happeningsMax = 500;
/** A line with more nodes gives their number instead of their names. */
const namesMax = 8;

/** The cluster's recent events, for live and for reconnecting clients. */
export class TimelineRecorder {
  #all: readonly Happening[] = [];
  /** What the warnings have said before their count was added. */
  readonly #warnings = new WeakMap<Happening, { readonly text: string; readonly times: number }>();
  readonly #watchers = new Set<(happening: Happening) => void>();
  /** Starts at the current time, so that ids are higher than those of an earlier supervisor. */
  #id: number;
  /** The nodes of the last view that was listed. */
  #ring: string | null = null;

  constructor(nowMs: number) {
    this.#id = Math.floor(nowMs);
  }

  /** The oldest first. */
  get all(): readonly Happening[] {
    return this.#all;
  }

  after(id: number): readonly Happening[] {
    return this.#all.filter((happening) => happening.id > id);
  }

  /** Returns the function that unsubscribes. */
  watch(watcher: (happening: Happening) => void): () => void {
    this.#watchers.add(watcher);
    return () => void this.#watchers.delete(watcher);
  }

  add(happening: TimelineInput): Happening {
    this.#id += 1;
    const whole = { id: this.#id, at: Date.now(), ...happening };
    this.#all = withHappening(this.#all, whole).slice(-happeningsMax);
    for (const watcher of this.#watchers) watcher(whole);
    return whole;
  }

  /** A warning that repeats has one line, or a job that keeps crashing would push all else out. */
  #addFolded(happening: TimelineInput): void {
    const { text } = happening;
    const former = this.#all.find((one) => this.#warnings.get(one)?.text === text);
    const times = ((former && this.#warnings.get(former)?.times) ?? 0) + 1;
    const folded = former && { firstId: former.firstId ?? former.id, text: `${text} · ${times} times` };
    this.#warnings.set(this.add({ ...happening, ...folded }), { text, times });
  }

  /** Deferred to a microtask, so that the view appears after the events of the same turn that caused it. Most views change no node. */
  view(view: View): void {
    if (String(view.ring) === this.#ring) return;
    this.#ring = String(view.ring);
    queueMicrotask(() => this.add({ kind: 'view', node: null, text: describeView(view) }));
  }

  /** The buddies of a dead node have taken its sessions over. */
  promoted(report: DeathReport): void {
    this.add({ kind: 'promotion', node: report.node, text: describePromotion(report), report: openReport(report) });
  }

  moved(move: CountedMove | null): void {
    if (move !== null) this.add({ ...move, node: null, text: describeMove(move) });
  }

  event(event: ClusterEvent): void {
    const happening = happeningOf(event);
    if (happening?.kind === 'warning' || happening?.kind === 'balancer') this.#addFolded(happening);
    else if (happening !== null) this.add(happening);
  }
}

type TimelineInput = Omit<Happening, 'id' | 'at'>;

const kindOf: { readonly [change in Exclude<OperationChange, 'job'>]: HappeningKind } = {
  drain: 'drain',
  undrain: 'drain',
  drained: 'drain',
  down: 'drain',
  restarted: 'restart',
  scale: 'scale',
  pause: 'pause',
  resume: 'resume',
  version: 'version',
  rebalance: 'rebalance',
  upgrade: 'restart',
  memory: 'restart',
};

/** Null: nothing that a timeline should show. */
function happeningOf(event: ClusterEvent): TimelineInput | null {
  const warning = (node: string | null, text: string): TimelineInput => ({ kind: 'warning', node, text });
  switch (event.kind) {
    case 'died': {
      const { report } = event;
      return {
        kind: 'death',
        node: report.node,
        text: `${report.node} died (${report.how})`,
        report: openReport(report),
      };
    }
    case 'death': {
      const { report } = event;
      return { kind: 'death', node: report.node, text: describeRecovery(report), report: openReport(report) };
    }
    case 'node-joined':
      return {
        kind: 'join',
        node: event.node,
        text: `${event.node} is serving${event.incarnation > 1 ? ' again' : ''}`,
      };
    case 'operation':
      // The runs of a frequent job would push all else out.
      if (event.change === 'job') return null;
      return { kind: kindOf[event.change], node: event.node, text: event.openMessage ?? event.message };
    case 'health':
      return { kind: 'health', node: event.node, text: event.message, recovered: event.change === 'cleared' };
    case 'overload':
      return { kind: 'health', node: null, text: event.message, recovered: event.change === 'ended' };
    case 'upstream':
      return {
        kind: 'health',
        node: event.upstream,
        text: event.message,
        recovered: event.change === 'up' || event.change === 'readmitted',
      };
    case 'balancer-died':
      return {
        kind: 'balancer',
        node: null,
        text: `${event.balancer} died (${event.how}) and is being replaced`,
      };
    case 'adopted':
      return { kind: 'restart', node: null, text: `a new supervisor has taken over ${event.nodes.join(', ')}` };
    case 'start-failed':
      return warning(event.node, `${event.node} did not start: ${event.openReason ?? kindOfError(event.reason)}`);
    case 'node-failed':
      return warning(event.node, `${event.node} stays down: ${event.openReason ?? kindOfError(event.reason)}`);
    case 'sessions-set-aside':
      return warning(null, `saved sessions were not loaded from ${event.file}: ${event.why}`);
    case 'warning':
      return warning(null, event.message);
    default:
      return null;
  }
}

const sessionsOf = (count: number): string => (count === 1 ? '1 session' : `${count} sessions`);

function describeView({ ring }: View): string {
  return `in service: ${ring.length > namesMax || ring.length === 0 ? `${ring.length} nodes` : ring.join(' ')}`;
}

/** `n1 (16), n3 (22)`. A single node needs no count, and many are not named. */
function describeShares(shares: readonly (readonly [node: string, sessions: number])[]): string {
  if (shares.length > namesMax) return `${shares.length} nodes`;
  return shares.map(([node, count]) => (shares.length === 1 ? node : `${node} (${count})`)).join(', ');
}

function describeMove({ gained }: CountedMove): string {
  const takers = Object.entries(gained).filter(([, count]) => count > 0);
  const givers = Object.entries(gained).flatMap(([node, count]) => (count < 0 ? [[node, -count] as const] : []));
  const sessions = takers.reduce((sum, [, count]) => sum + count, 0);
  return `${sessionsOf(sessions)} moved from ${describeShares(givers)} to ${describeShares(takers)}`;
}

function describePromotion({ node, sessions, took, lost, ownSessions }: DeathReport): string {
  if (ownSessions !== undefined && !sessions) return `other nodes serve the users of ${node}`;
  const takers = Object.entries(took).filter(([, count]) => count > 0);
  const shares = describeShares(
    takers.map(([taker, count]) => [taker === node ? `the new worker of ${node}` : taker, count]),
  );
  const counted = takers.reduce((sum, [, count]) => sum + count, lost ?? 0);
  if (!sessions) return `${node} had no sessions`;
  if (shares === '' || counted < sessions)
    return `other nodes serve the users of ${node}, which had about ${sessionsOf(sessions)}`;
  return `${sessionsOf(sessions)} of ${node} moved to ${shares}`;
}

function describeRecovery(report: DeathReport): string {
  const { node, sessions, lost, ownSessions, successor, servedAfterMs, copiesAfterMs, backAfterMs, downMs } = report;
  const after = (what: string, ms: number | null) => (ms === null ? [] : [`${what} after ${Math.round(ms)} ms`]);
  const steps = [...after('users served again', servedAfterMs), ...after('takeover complete', copiesAfterMs)];
  const times = [
    ...((copiesAfterMs ?? 0) < (servedAfterMs ?? 0) ? steps.reverse() : steps),
    ...after('back', backAfterMs),
    ...(downMs === undefined ? [] : [`kept down for ${formatDuration(downMs)}`]),
  ];
  const losses = [
    ...(lost ? [`${sessionsOf(lost)} lost`] : []),
    ...(ownSessions === undefined || ownSessions === 'store' ? [] : [ownSessionsFate[ownSessions]]),
  ];
  const kept =
    successor === 'next-worker' && sessions && !lost ? [`${sessionsOf(sessions)} kept for the next worker`] : [];
  return `${node}: ${[...losses, ...kept, ...times].join(', ') || 'not back yet'}`;
}
