import type { NodeId } from '../base/ids.ts';
import { nodeIndexOf } from '../base/ids.ts';
import { assert, unreachable } from '../base/unreachable.ts';
import {
  compareViews,
  defaultPlacementRules,
  differsOnlyInPins,
  formatAddress,
  hasMember,
  isMidShift,
  isSamePlacementRules,
  type Member,
  type PlacementRules,
  rulesOf,
  type View,
} from '../placement/view.ts';
import type { Death } from '../protocol/messages.ts';
import type { MembershipEffect, MembershipEvent, MembershipOptions } from './events.ts';
import { decideRingChange, type RingChange } from './ring-changes.ts';
import { SlowStart, withShares } from './slow-start.ts';

export type { MembershipEffect, MembershipEvent, MembershipOptions } from './events.ts';
export { rejoinWaitMs } from './ring-changes.ts';
export { catchUpMs, loadReportMs } from './slow-start.ts';

/** How long the first view waits for the other nodes once one is ready, in milliseconds. */
export const firstViewWaitMs = 5_000;

type JoinCandidate = Omit<Member, 'id'>;

/**
 * Decides which workers are members, and is the only source of views. Does no I/O. See packages/supervisor/DESIGN.md.
 *
 * Invariants: view numbers only increase; the last member of the ring is never drained; a member is `drained` only when the others have
 * taken over its sessions.
 */
export class Membership {
  readonly #options: MembershipOptions;
  #view: View | null;
  #awaitsReattachment: boolean;
  #wanted: readonly NodeId[];
  /** Nodes that the operator wants out of the ring. This is desired state, kept apart from observed state. */
  readonly #out = new Set<NodeId>();
  /** The queue of ring members to drain, each with the time when it was queued. */
  readonly #leavers = new Map<NodeId, number>();
  /** Ready and outside the ring: joined one at a time, in order of arrival. */
  readonly #candidates = new Map<NodeId, JoinCandidate>();
  /** Wanted, and candidates when they are ready, but not joined. */
  #standby: readonly NodeId[] = [];
  readonly #givenUp = new Set<NodeId>();
  /** Nodes that have been in a ring. */
  readonly #known = new Set<NodeId>();
  /** The members that are done with the current view. */
  readonly #done = new Set<NodeId>();
  /** Addresses that were declared drained. */
  readonly #drained = new Set<string>();
  /** Addresses of members that the previous supervisor was draining, and may have told to exit. */
  readonly #ending = new Set<string>();
  readonly #slowStart = new SlowStart();
  #settled = false;
  #whole = false;
  #firstReadyAt: number | null = null;
  #lastMove: RingChange['kind'] | null = null;
  /** Placement rules that wait to be published, and since when. */
  #pendingRules: { readonly desired: PlacementRules; readonly sinceMs: number } | null = null;

  constructor(options: MembershipOptions) {
    assert(options.wanted.length > 0, 'a cluster wants at least one node');
    this.#options = options;
    this.#wanted = options.wanted;
    this.#view = options.inherited;
    this.#awaitsReattachment = options.inherited !== null;
    const { inherited } = options;
    if (inherited === null) return;
    for (const id of inherited.ring) this.#known.add(id);
    // Drains in progress continue until the caller reports the desired state.
    for (const id of inherited.leaving) {
      this.#out.add(id);
      const member = inherited.members[id];
      if (member !== undefined) this.#ending.add(formatAddress(member));
    }
  }

  /** Whether the members serve so many requests that users would feel a start. */
  isBusy(nowMs: number): boolean {
    return this.#view !== null && this.#slowStart.isBusy(this.#view, nowMs);
  }

  /** The newest view published, or inherited; null before the first. */
  get view(): View | null {
    return this.#view;
  }

  step(event: MembershipEvent, nowMs: number): readonly MembershipEffect[] {
    switch (event.kind) {
      case 'inherited':
        return [...this.#inherit(event.dead, nowMs), ...this.#move(nowMs)];
      case 'ready':
        return this.#onReady(event, nowMs);
      case 'died':
        this.#slowStart.recordDeath(event.death.node);
        return this.#onDied(event.death, nowMs);
      case 'left':
        return this.#onLeft(event.node, event.incarnation, nowMs);
      case 'done':
        return this.#report(event);
      case 'givenUp':
        this.#givenUp.add(event.node);
        return [...this.#move(nowMs), ...this.#settle()];
      case 'drain':
        return this.#drain(event.node, nowMs);
      case 'undrain':
        this.#out.delete(event.node);
        return this.#applyWanted(nowMs);
      case 'want':
        assert(event.nodes.length > 0, 'a cluster wants at least one node');
        this.#wanted = event.nodes;
        // The name of a removed node is given to a later one, which nobody has drained.
        for (const node of this.#out) if (!event.nodes.includes(node)) this.#out.delete(node);
        return this.#applyWanted(nowMs);
      case 'rules':
        this.#requestPlacementRules(event.rules, nowMs);
        return this.#move(nowMs);
      case 'standby':
        this.#standby = event.nodes;
        if (!isSamePlacementRules(event.rules, this.#pendingRules?.desired ?? rulesOf(this.#view)))
          this.#requestPlacementRules(event.rules, nowMs);
        return this.#applyWanted(nowMs);
      case 'traffic':
        this.#slowStart.recordRequests(event.requests, nowMs);
        return [];
      case 'load':
        if (this.#view === null || compareViews(event.view, this.#view) !== 0) return [];
        this.#slowStart.recordLoad(event.node, event.busy);
        return this.#stepSlowStart(nowMs);
      case 'tick':
        return [...this.#move(nowMs), ...this.#stepSlowStart(nowMs)];
      default:
        return unreachable(event);
    }
  }

  /** Publishes the first view of this term: the inherited view without the members that have died since. */
  #inherit(dead: readonly Death[], nowMs: number): readonly MembershipEffect[] {
    const inherited = this.#view;
    assert(inherited !== null && this.#awaitsReattachment, 'a view is inherited once');
    assert(this.#options.term > inherited.term, 'a new supervisor has a new term');
    this.#awaitsReattachment = false;
    const deaths = dead.filter(({ node, incarnation }) => hasMember(inherited, node, incarnation));
    const rest = deaths.reduce((view, { node }) => withoutMember(view, node), inherited);
    if (rest.ring.length === 0) this.#firstReadyAt = nowMs;
    return [this.#publish(rest, nowMs, deaths), ...this.#replan(nowMs)];
  }

  #onReady(event: MembershipEvent & { kind: 'ready' }, nowMs: number): readonly MembershipEffect[] {
    const { node, incarnation } = event;
    this.#givenUp.delete(node);
    // The operator drained or removed the node while it was starting.
    if (!this.#isWanted(node)) return [{ kind: 'drained', node, incarnation }];
    this.#candidates.set(node, candidateOf(incarnation, event.versionSlot));
    this.#firstReadyAt ??= nowMs;
    return this.#move(nowMs);
  }

  #isWanted(node: NodeId): boolean {
    return this.#wanted.includes(node) && !this.#out.has(node);
  }

  #drain(node: NodeId, nowMs: number): readonly MembershipEffect[] {
    const ring = this.#view?.ring ?? [];
    const serving = ring.length > 0 ? ring : this.#wanted;
    const others = serving.filter(
      (id) => id !== node && this.#isWanted(id) && (ring.length > 0 || !this.#standby.includes(id)),
    );
    if (serving.includes(node) && others.length === 0) {
      // This also cancels a drain that the previous supervisor began.
      const isKnown = this.#out.delete(node);
      return [{ kind: 'refused', node, why: 'last' }, ...(isKnown ? this.#applyWanted(nowMs) : [])];
    }
    this.#out.add(node);
    return this.#applyWanted(nowMs);
  }

  /** Applies a change of the desired state. */
  #applyWanted(nowMs: number): readonly MembershipEffect[] {
    return [...this.#replan(nowMs), ...this.#move(nowMs), ...this.#settle()];
  }

  /** Queues the members that should leave, and cancels joins and drains that are no longer wanted. */
  #replan(nowMs: number): readonly MembershipEffect[] {
    const effects: MembershipEffect[] = [];
    for (const [node, { incarnation }] of this.#candidates) {
      if (this.#isWanted(node)) continue;
      this.#candidates.delete(node);
      // A leaving member is declared drained later, by `#settle`.
      if (this.#view?.members[node] === undefined) effects.push({ kind: 'drained', node, incarnation });
    }
    const view = this.#view;
    if (view === null || this.#awaitsReattachment) return effects;
    this.#queueLeavers(view, nowMs);
    for (const id of view.leaving) this.#rejoin(view, id);
    return effects;
  }

  #queueLeavers(view: View, nowMs: number): void {
    for (const node of this.#leavers.keys()) {
      if (this.#isWanted(node) || !view.ring.includes(node)) this.#leavers.delete(node);
    }
    // If several nodes become unwanted together, the last is drained first.
    for (const node of [...view.ring].reverse()) {
      if (!this.#isWanted(node) && !this.#leavers.has(node)) this.#leavers.set(node, nowMs);
    }
  }

  /** A leaving member that is wanted again rejoins without a restart, unless it may have been told to exit. */
  #rejoin(view: View, id: NodeId): void {
    const member = view.members[id];
    if (member === undefined || !this.#isWanted(id)) return;
    const address = formatAddress(member);
    if (this.#drained.has(address) || this.#ending.has(address)) return;
    this.#candidates.set(id, candidateOf(member.incarnation, member.arm));
  }

  /** Publishes the next join, drain or placement change that is due. */
  #move(nowMs: number): readonly MembershipEffect[] {
    const view = this.#view;
    if (this.#awaitsReattachment) return [];
    const joiners = [...this.#candidates.keys()].filter((node) => !this.#standby.includes(node));
    if (view === null || view.ring.length === 0) {
      return joiners.length > 0 && this.#mayStart(nowMs) ? [this.#publishFirst(view, joiners, nowMs)] : [];
    }
    const replaced = view.ring.filter((node) => this.#standby.includes(node));
    if (joiners.length > 0 && replaced.length > 0) return [this.#changeOver(view, joiners, replaced, nowMs)];
    this.#queueLeavers(view, nowMs);
    if (this.#pendingRules !== null && isSamePlacementRules(this.#pendingRules.desired, rulesOf(view)))
      this.#pendingRules = null;
    const isStep = view.slowStart !== undefined || isMidShift(view);
    const move = decideRingChange({
      joiners: joiners.map((node) => ({ node, returning: this.#known.has(node) })),
      leaver: view.ring.length > 1 ? this.#firstLeaver() : null,
      rulesSinceMs: this.#pendingRules?.sinceMs ?? null,
      // A rollback, a pin link or the next group of a deploy does not wait for the end of a slow start or of the deploy.
      settled: this.#settled || (isStep && this.#pendingRules !== null && this.#leavers.size === 0),
      leaving: view.leaving.some((id) => !this.#candidates.has(id)),
      missing: this.#wanted.some((node) => this.#known.has(node) && this.#isMissing(view.ring, node)),
      last: this.#lastMove,
      nowMs,
    });
    if (move.kind === 'wait') return [];
    this.#lastMove = move.kind;
    const wasSettled = this.#settled;
    const published = this.#publish(this.#contentOf(move, view, nowMs), nowMs);
    // A settled view stays settled when single users move. Members report after a sweep of all sessions, and each page load after a deploy
    // would wait for the sweep of the one before.
    if (!wasSettled || this.#view === null || !differsOnlyInPins(view, this.#view)) return [published];
    for (const { id } of Object.values(view.members)) this.#done.add(id);
    return [published, ...this.#settle(), ...this.#move(nowMs)];
  }

  #changeOver(view: View, joiners: readonly NodeId[], replaced: readonly NodeId[], nowMs: number): MembershipEffect {
    const joined = joiners.reduce((next, node) => this.#viewWithCandidate(next, node), view);
    const placement = this.#pendingRules?.desired ?? view.homing;
    return this.#publish(
      { ...replaced.reduce(draining, joined), ...(placement !== undefined && { homing: placement }) },
      nowMs,
    );
  }

  #contentOf(move: Exclude<RingChange, { kind: 'wait' }>, view: View, nowMs: number): View {
    if (move.kind === 'drain') return draining(view, move.node);
    if (move.kind === 'join')
      return this.#slowStart.beginJoin(view, this.#viewWithCandidate(view, move.node), move.node, nowMs);
    return this.#slowStart.beginShift(
      view,
      { ...view, homing: this.#pendingRules?.desired ?? defaultPlacementRules },
      nowMs,
    );
  }

  #stepSlowStart(nowMs: number): readonly MembershipEffect[] {
    const next = this.#view === null || this.#awaitsReattachment ? null : this.#slowStart.step(this.#view, nowMs);
    return next === null ? [] : [this.#publish(next, nowMs)];
  }

  /** If earlier placement rules still wait for a view, the new rules replace them and count as waiting since then. */
  #requestPlacementRules(desired: PlacementRules, nowMs: number): void {
    const rules = rulesOf(this.#view);
    const waiting =
      this.#pendingRules !== null && !isSamePlacementRules(this.#pendingRules.desired, rules)
        ? this.#pendingRules
        : null;
    this.#pendingRules = { desired, sinceMs: waiting?.sinceMs ?? nowMs };
  }

  #firstLeaver(): { readonly node: NodeId; readonly sinceMs: number } | null {
    for (const [node, sinceMs] of this.#leavers) return { node, sinceMs };
    return null;
  }

  /** Whether the node should be in the ring, and can be expected there. */
  #isExpected(node: NodeId): boolean {
    return this.#isWanted(node) && !this.#givenUp.has(node) && !this.#standby.includes(node);
  }

  #isMissing(ring: readonly NodeId[], node: NodeId): boolean {
    return this.#isExpected(node) && !ring.includes(node) && !this.#candidates.has(node);
  }

  #viewWithCandidate(view: View, id: NodeId): View {
    return withJoinedMember(view, this.#takeCandidate(id));
  }

  #takeCandidate(id: NodeId): Member {
    const candidate = this.#candidates.get(id);
    assert(candidate !== undefined, 'a joining node is a candidate');
    this.#candidates.delete(id);
    return { id, ...candidate };
  }

  /** The first view waits for all wanted nodes, at most `firstViewWaitMs`. Late nodes join afterwards. */
  #mayStart(nowMs: number): boolean {
    const awaited = (node: NodeId) => this.#isMissing([], node);
    return (
      !this.#wanted.some(awaited) || (this.#firstReadyAt !== null && nowMs - this.#firstReadyAt >= firstViewWaitMs)
    );
  }

  /** The ring is empty: all joiners enter it at once. Members that are leaving stay until they have ended. */
  #publishFirst(empty: View | null, joiners: readonly NodeId[], nowMs: number): MembershipEffect {
    const members: Record<string, Member> = { ...empty?.members };
    const leaving = (empty?.leaving ?? []).filter((id) => !joiners.includes(id));
    for (const id of joiners) members[id] = this.#takeCandidate(id);
    const ring = sorted(joiners);
    const { copies, keyId } = this.#options;
    const number = empty?.number ?? 0;
    const placement = this.#pendingRules?.desired ?? empty?.homing;
    const rules = { copies, keyId, hashVersion: 1, ...(placement !== undefined && { homing: placement }) } as const;
    return this.#publish({ term: 0, number, ring, leaving, members, ...rules }, nowMs);
  }

  #onDied(death: Death, nowMs: number): readonly MembershipEffect[] {
    const { node, incarnation } = death;
    return this.#remove(node, incarnation, [death], nowMs);
  }

  #onLeft(node: NodeId, incarnation: number, nowMs: number): readonly MembershipEffect[] {
    if (this.#view !== null && hasMember(this.#view, node, incarnation)) {
      assert(this.#view.leaving.includes(node), 'only a drained member ends in order');
    }
    return this.#remove(node, incarnation, [], nowMs);
  }

  #remove(node: NodeId, incarnation: number, deaths: readonly Death[], nowMs: number): readonly MembershipEffect[] {
    if (this.#candidates.get(node)?.incarnation === incarnation) this.#candidates.delete(node);
    this.#drained.delete(formatAddress({ id: node, incarnation }));
    const view = this.#view;
    if (view === null || this.#awaitsReattachment || !hasMember(view, node, incarnation)) return [];
    const rest = withoutMember(view, node);
    if (rest.ring.length === 0) this.#firstReadyAt = nowMs;
    return [this.#publish(rest, nowMs, deaths), ...this.#move(nowMs)];
  }

  #report(event: MembershipEvent & { kind: 'done' }): readonly MembershipEffect[] {
    const view = this.#view;
    // A report of an older view, or of a former incarnation, says nothing about this one.
    if (view === null || compareViews(event.view, view) !== 0 || !hasMember(view, event.node, event.incarnation)) {
      return [];
    }
    this.#done.add(event.node);
    return this.#settle();
  }

  /** When all members are done, the view is settled and the leaving members are drained. */
  #settle(): readonly MembershipEffect[] {
    const view = this.#view;
    if (view === null || view.ring.length === 0 || this.#awaitsReattachment) return [];
    const holders = Object.values(view.members).filter(({ id }) => !this.#isDrained(view, id));
    if (!holders.every(({ id }) => this.#done.has(id))) return [];
    const effects: MembershipEffect[] = [];
    for (const node of view.leaving) {
      const member = view.members[node];
      if (member === undefined || this.#isDrained(view, node) || this.#candidates.has(node)) continue;
      this.#drained.add(formatAddress(member));
      effects.push({ kind: 'drained', node, incarnation: member.incarnation });
    }
    if (view.slowStart !== undefined) return effects;
    const whole = this.#wanted.every((node) => !this.#isExpected(node) || view.ring.includes(node));
    // `settled` is repeated only if `whole` changes, through the operator or because a node is given up.
    if (this.#settled && whole === this.#whole) return effects;
    this.#settled = true;
    this.#whole = whole;
    return [...effects, { kind: 'settled', view, whole }];
  }

  #isDrained(view: View, id: NodeId): boolean {
    const member = view.members[id];
    return member !== undefined && this.#drained.has(formatAddress(member));
  }

  #publish(content: View, nowMs: number, deaths: readonly Death[] = []): MembershipEffect {
    const view: View = {
      ...withShares(content, content.slowStart),
      term: this.#options.term,
      number: content.number + 1,
    };
    assert(this.#view === null || compareViews(view, this.#view) > 0, 'views only go up');
    this.#view = view;
    for (const id of view.ring) this.#known.add(id);
    this.#done.clear();
    this.#slowStart.recordView(view, nowMs);
    this.#settled = false;
    return { kind: 'publish', view, deaths };
  }
}

const candidateOf = (incarnation: number, versionSlot: number | undefined): JoinCandidate => ({
  incarnation,
  ...(versionSlot !== undefined && { arm: versionSlot }),
});

/** Pure functions that derive the content of the next view. The caller numbers it. */

const sorted = (ids: readonly NodeId[]): readonly NodeId[] => [...ids].sort((a, b) => nodeIndexOf(a) - nodeIndexOf(b));
const minus = (ids: readonly NodeId[], node: NodeId): readonly NodeId[] => ids.filter((id) => id !== node);

function withoutMember(view: View, node: NodeId): View {
  const { [node]: _, ...members } = view.members;
  return { ...view, ring: minus(view.ring, node), leaving: minus(view.leaving, node), members };
}

/** With `member` in the ring. It may be one that was leaving. */
function withJoinedMember(view: View, member: Member): View {
  const ring = sorted([...view.ring, member.id]);
  return { ...view, ring, leaving: minus(view.leaving, member.id), members: { ...view.members, [member.id]: member } };
}

/** With `node` out of the ring. It stays a member until it has finished its requests and ended. */
const draining = (view: View, node: NodeId): View => ({
  ...view,
  ring: minus(view.ring, node),
  leaving: sorted([...view.leaving, node]),
});
