import { failureTime } from '../base/failure-time.ts';
import type { NodeId } from '../base/ids.ts';
import { unreachable } from '../base/unreachable.ts';
import type { View } from '../placement/view.ts';
import type { MembershipEvent } from './membership.ts';

/** The interval of heartbeats from a worker's event loop. A shorter one would cost more and detect a pause no earlier. */
export const beatMs = 100;
/** A member that is silent for this long is suspect and gets no new sessions. */
export const suspectMs = failureTime(1_000);
/** A stopped process is killed after this time. Its users wait that long, so keep it well below the deadline. */
export const confirmMs = failureTime(3_000);
/** The time to recover for a member whose sessions would be lost if it were killed (`--store memory`). */
export const withoutBuddyMs = 30_000;
/** If the supervisor's own timer is later than this, missing heartbeats may only be unread. */
export const lagMsMax = 200;

/** Why a member is silent: its process is stopped, or its event loop is blocked. */
export type SilenceCause = 'process' | 'loop';

/** What the supervisor saw. `ready`, `died` and `left` are the membership machine's own events. */
export type HealthEvent =
  /** Starts watching the member. */
  | Extract<MembershipEvent, { readonly kind: 'ready' }>
  | Extract<MembershipEvent, { readonly kind: 'died' }>
  /** The member has exited normally, so no more heartbeats are expected. */
  | Extract<MembershipEvent, { readonly kind: 'left' }>
  | { readonly kind: 'view'; readonly view: View }
  /** `inspected`: a debugger may hold the loop. */
  | { readonly kind: 'beat'; readonly node: NodeId; readonly incarnation: number; readonly inspected: boolean }
  /** What the operating system says of a member that `silent` names. `inspected`: it listens on its debugger port. */
  | {
      readonly kind: 'observed';
      readonly node: NodeId;
      readonly incarnation: number;
      readonly isStopped: boolean;
      readonly inspected: boolean;
      readonly writesSnapshot?: boolean;
    }
  /** The cluster was quiet, so no heartbeats were due until now. */
  | { readonly kind: 'resume' }
  /** The cluster has just woken, because this member had not replied for `forMs`. */
  | { readonly kind: 'unanswered'; readonly node: NodeId; readonly incarnation: number; readonly forMs: number }
  /** Sent every `beatMs`. `lagMs`: how late the timer fired. */
  | { readonly kind: 'tick'; readonly lagMs: number };

/** Why a member that has been silent long enough is not killed. */
export type KillGuard =
  /** A debugger is open, so the loop may be paused at a breakpoint. */
  | 'inspector'
  /** It is writing a heap snapshot, which blocks the loop. */
  | 'snapshot'
  /** The machine seems slow: recently, several members were stopped at once or the supervisor itself was late. */
  | 'machine'
  /** Another member is being killed. */
  | 'another'
  /** The view has no other member, whose memory may be all that the app has. */
  | 'last'
  /** Its sessions have no buddy, and would end with it. */
  | 'custody';

interface SilenceInfo {
  readonly node: NodeId;
  readonly incarnation: number;
  readonly clock: SilenceCause;
  readonly silentMs: number;
}

export type HealthEffect =
  | ({ readonly kind: 'suspect' } & SilenceInfo)
  | { readonly kind: 'cleared'; readonly node: NodeId; readonly incarnation: number }
  /** Send SIGKILL. The view changes only when the kernel confirms the death. */
  | ({ readonly kind: 'kill' } & SilenceInfo)
  /** A guard prevents the kill. Reported again only if the guard changes. */
  | ({ readonly kind: 'spared'; readonly guard: KillGuard } & SilenceInfo);

type HealthDecision =
  | { readonly kind: 'wait' }
  | { readonly kind: 'kill'; readonly clock: SilenceCause; readonly silentMs: number }
  | { readonly kind: 'spare'; readonly clock: SilenceCause; readonly silentMs: number; readonly guard: KillGuard };

interface HealthOptions {
  /** A loop that is silent for so long is hung; 0: never. */
  readonly hangKillMs: number;
  /** False where sessions are in a repository or in cookies. */
  readonly isHolding?: boolean;
  /** The operator has set the time, so it also applies to a blocked loop of the last member. */
  readonly killsLast?: boolean;
}

interface WatchedMember {
  readonly node: NodeId;
  readonly incarnation: number;
  /** The time of the last heartbeat, or of the last reset of the silence timer. */
  heardAtMs: number;
  isStopped: boolean;
  inspected: boolean;
  writesSnapshot: boolean;
  suspicion: SilenceCause | null;
  sparedBy: KillGuard | null;
}

/**
 * Decides which members are suspect and which are killed as hung. Does no I/O.
 *
 * Invariants: at most one kill is in progress; the last member of the ring is killed only with `killsLast`; time in which the supervisor could not receive
 * heartbeats does not count as silence.
 */
export class HealthMachine {
  readonly #hangKillMs: number;
  readonly #isHolding: boolean;
  readonly #killsLast: boolean;
  readonly #watched = new Map<NodeId, WatchedMember>();
  #view: View | null = null;
  /** The time of the last sign of a slow machine. */
  #calmSinceMs = Number.NEGATIVE_INFINITY;
  #killing: WatchedMember | null = null;

  constructor({ hangKillMs, isHolding = true, killsLast = false }: HealthOptions) {
    this.#killsLast = killsLast;
    this.#hangKillMs = hangKillMs;
    this.#isHolding = isHolding;
  }

  suspects(nowMs: number): readonly (SilenceInfo & { readonly inspected: boolean })[] {
    return [...this.#watched.values()].flatMap((member) => {
      const clock = member.suspicion;
      return clock === null ? [] : [{ ...aboutOf(member, clock, nowMs), inspected: member.inspected }];
    });
  }

  /** Members that have missed several heartbeats: the caller looks at their processes and reports `observed`. */
  silent(nowMs: number): readonly Pick<WatchedMember, 'node' | 'incarnation' | 'inspected'>[] {
    return [...this.#watched.values()].filter(({ heardAtMs }) => nowMs - heardAtMs >= suspectMs / 2);
  }

  step(event: HealthEvent, nowMs: number): readonly HealthEffect[] {
    switch (event.kind) {
      case 'ready':
        this.#admit(event.node, event.incarnation, nowMs);
        return [];
      case 'died':
        this.#forget(event.death.node, event.death.incarnation);
        return [];
      case 'left':
        this.#forget(event.node, event.incarnation);
        return [];
      case 'observed':
        this.#observe(event, nowMs);
        return [];
      case 'view':
        this.#view = event.view;
        return [];
      case 'beat':
        return this.#receive(event, nowMs);
      case 'resume':
        for (const member of this.#watched.values()) member.heardAtMs = nowMs;
        return [];
      case 'unanswered': {
        const member = this.#find(event.node, event.incarnation);
        if (member !== null) member.heardAtMs = nowMs - event.forMs;
        return [];
      }
      case 'tick':
        return this.#judge(event.lagMs, nowMs);
      default:
        return unreachable(event);
    }
  }

  #find(node: NodeId, incarnation: number): WatchedMember | null {
    const member = this.#watched.get(node);
    return member?.incarnation === incarnation ? member : null;
  }

  #admit(node: NodeId, incarnation: number, nowMs: number): void {
    if (this.#find(node, incarnation) !== null) return;
    this.#watched.set(node, {
      node,
      incarnation,
      heardAtMs: nowMs,
      isStopped: false,
      inspected: false,
      writesSnapshot: false,
      suspicion: null,
      sparedBy: null,
    });
  }

  #forget(node: NodeId, incarnation: number): void {
    const member = this.#find(node, incarnation);
    if (member === null) return;
    this.#watched.delete(node);
    if (this.#killing === member) this.#killing = null;
  }

  #observe(
    { node, incarnation, isStopped, inspected, writesSnapshot = false }: HealthEvent & { readonly kind: 'observed' },
    nowMs: number,
  ): void {
    const member = this.#find(node, incarnation);
    if (member === null) return;
    // The time in which a process was stopped or wrote a snapshot does not count against its loop.
    if ((member.isStopped && !isStopped) || (member.writesSnapshot && !writesSnapshot)) member.heardAtMs = nowMs;
    // Nor does the time of a blocked loop shorten the wait for a stopped process.
    if (!member.isStopped && isStopped) member.heardAtMs = Math.max(member.heardAtMs, nowMs - suspectMs);
    member.isStopped = isStopped;
    member.inspected ||= inspected;
    member.writesSnapshot = writesSnapshot;
  }

  #receive(beat: HealthEvent & { readonly kind: 'beat' }, nowMs: number): readonly HealthEffect[] {
    const member = this.#find(beat.node, beat.incarnation);
    if (member === null) return [];
    member.heardAtMs = nowMs;
    member.isStopped = false;
    member.writesSnapshot = false;
    member.inspected = beat.inspected;
    return suspectBy(member, null, nowMs);
  }

  #judge(lagMs: number, nowMs: number): readonly HealthEffect[] {
    const members = [...this.#watched.values()];
    if (lagMs > lagMsMax) {
      // The supervisor was stopped or starved, and heartbeats may be unread. Only a loop that was blocked before keeps its count.
      for (const member of members) {
        member.heardAtMs = member.suspicion === 'loop' ? Math.min(nowMs, member.heardAtMs + lagMs) : nowMs;
      }
      this.#calmSinceMs = nowMs;
      return [];
    }
    const silent = members.filter(({ heardAtMs }) => nowMs - heardAtMs >= suspectMs);
    if (silent.filter(({ isStopped }) => isStopped).length > 1) this.#calmSinceMs = nowMs;
    const suspected = silent.flatMap((member) => suspectBy(member, clockOf(member), nowMs));
    const longestFirst = members.sort((a, b) => a.heardAtMs - b.heardAtMs);
    return [...suspected, ...longestFirst.flatMap((member) => this.#act(member, nowMs))];
  }

  #act(member: WatchedMember, nowMs: number): readonly HealthEffect[] {
    if (this.#killing === member) return [];
    const verdict = this.#decide(member, nowMs);
    if (verdict.kind === 'wait') return [];
    const { clock, silentMs } = verdict;
    const about: SilenceInfo = { node: member.node, incarnation: member.incarnation, clock, silentMs };
    if (verdict.kind === 'kill') {
      this.#killing = member;
      return [{ kind: 'kill', ...about }];
    }
    if (member.sparedBy === verdict.guard) return [];
    member.sparedBy = verdict.guard;
    return [{ kind: 'spared', guard: verdict.guard, ...about }];
  }

  #decide(member: WatchedMember, nowMs: number): HealthDecision {
    const clock = clockOf(member);
    const { silentMs } = aboutOf(member, clock, nowMs);
    if (clock === 'loop' && (this.#hangKillMs === 0 || silentMs < this.#hangKillMs)) return { kind: 'wait' };
    if (clock === 'process' && silentMs < confirmMs) return { kind: 'wait' };
    const guard = this.#guardOf(member, clock, silentMs, nowMs);
    return guard === null ? { kind: 'kill', clock, silentMs } : { kind: 'spare', clock, silentMs, guard };
  }

  #guardOf(member: WatchedMember, clock: SilenceCause, silentMs: number, nowMs: number): KillGuard | null {
    if (clock === 'loop' && member.inspected) return 'inspector';
    if (clock === 'loop' && member.writesSnapshot) return 'snapshot';
    // The guard lasts a while, because the processes of a paused machine do not all resume at once.
    if (nowMs - this.#calmSinceMs < confirmMs) return 'machine';
    if (this.#killing !== null) return 'another';
    // A leaving member counts: it cannot end, and so cannot return, while the silent one has not taken its sessions over.
    const isLast = Object.keys(this.#view?.members ?? {}).every((id) => id === member.node);
    if (this.#view === null || (isLast && !(this.#killsLast && clock === 'loop'))) return 'last';
    if (this.#isHolding && silentMs < withoutBuddyMs && this.#view.copies < 2) return 'custody';
    return null;
  }
}

const clockOf = ({ isStopped }: WatchedMember): SilenceCause => (isStopped ? 'process' : 'loop');

function aboutOf({ node, incarnation, heardAtMs }: WatchedMember, clock: SilenceCause, nowMs: number): SilenceInfo {
  return { node, incarnation, clock, silentMs: nowMs - heardAtMs };
}

/** Records the suspicion, and returns an effect if it has changed. */
function suspectBy(member: WatchedMember, clock: SilenceCause | null, nowMs: number): readonly HealthEffect[] {
  if (clock === member.suspicion) return [];
  member.suspicion = clock;
  if (clock !== null) return [{ kind: 'suspect', ...aboutOf(member, clock, nowMs) }];
  member.sparedBy = null;
  return [{ kind: 'cleared', node: member.node, incarnation: member.incarnation }];
}
