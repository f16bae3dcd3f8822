import type { PoolPlan } from '@limpet/config';
import type { CandidateAddress, NodeId, UpstreamCandidate } from '@limpet/core';
import {
  acceptsNewSessions,
  formatAddress,
  type Member,
  nodePool,
  placementRingOf,
  type Stickiness,
  versionSlotOfMember,
} from '@limpet/core';
import { openTo, type RoutingTable } from '../rules/route.ts';
import { tagOf } from './pin-cookie.ts';
import { nodeCookie, type VersionAssignment } from './version-pins.ts';

/**
 * The default affinity for apps that keep their own sessions: by detected session id, otherwise by Limpet's cookie. The cookie wins if both
 * are present, because a value that looks like an id may belong to many users. Ids are remembered for a week, since people leave tabs open
 * that long.
 */
export const nodeStickiness: readonly Stickiness[] = [
  { kind: 'insert', cookie: nodeCookie, lifeMs: null, isSliding: false, sameSite: 'lax' },
  { kind: 'detect', idleMs: 7 * 24 * 60 * 60 * 1000 },
];

/** Describes the nodes as a pool, so that the affinity code for external upstreams works for them too. */
export const planNodePool = (
  nodes: readonly string[],
  stickiness: readonly Stickiness[],
  failback: boolean,
): PoolPlan => ({
  name: nodePool,
  hosts: [],
  paths: [],
  upstreams: nodes.map((name) => ({ name, url: '', weight: 1, requestsMax: null })),
  stickiness,
  failback,
  check: null,
  slowStartMs: 0,
  caFile: null,
  isVerified: true,
});

/**
 * The candidates for a user without a Limpet session. New users go to nodes of the version in `assignment`. Nodes of another version keep
 * their existing users, except those who have requested the version in `assignment` or are pinned to it. `known`: every node seen so far.
 * `isClosed`: the version keeps no user either.
 */
export function nodeCandidates(
  table: RoutingTable,
  known: readonly string[],
  assignment: Pick<VersionAssignment, 'versionSlot' | 'isDrawn'> | null,
  inFlight: (member: Member) => number,
  isClosed: (versionSlot: number) => boolean = () => false,
): readonly UpstreamCandidate[] {
  const { view } = table;
  const open: readonly string[] = openTo(table, assignment?.versionSlot ?? null);
  const { main, shift } = placementRingOf(view).rules;
  // `serve` takes new users, `drain` keeps the users that it has, and `off` gives them up.
  const modeOf = (member: Member): UpstreamCandidate['mode'] => {
    if (open.includes(member.id)) return 'serve';
    if (!acceptsNewSessions(view, member.id)) return 'off';
    const versionSlot = versionSlotOfMember(member);
    // These users change over together, even while a slow start still moves sessions.
    if (versionSlot === shift?.from && main === shift.to) return 'off';
    if (assignment === null) return 'drain';
    if (isClosed(versionSlot)) return 'off';
    return assignment.isDrawn ? 'drain' : 'off';
  };
  return known.map((name): UpstreamCandidate => {
    const member = view.members[name];
    const weight = placementRingOf(view).rules.weights[name as NodeId] ?? 1;
    if (member === undefined) return { ...gone, name, weight };
    const address = new NodeAddress(member, inFlight);
    return new NodeCandidate(name, weight, modeOf(member), address);
  });
}

const gone = { mode: 'serve', health: 'down', warmth: 1, inFlight: 0, isFull: false, addresses: [] } as const;

/** Identifies one incarnation of a node in pins and cookies. */
export const nodeTag = (member: Member): number => tagOf(formatAddress(member));

class NodeAddress implements CandidateAddress {
  readonly tag: number;
  readonly #member: Member;
  readonly #inFlight: (member: Member) => number;

  constructor(member: Member, inFlight: (member: Member) => number) {
    this.tag = nodeTag(member);
    this.#member = member;
    this.#inFlight = inFlight;
  }

  get inFlight(): number {
    return this.#inFlight(this.#member);
  }
}

class NodeCandidate implements UpstreamCandidate {
  readonly name: string;
  readonly weight: number;
  readonly mode: UpstreamCandidate['mode'];
  readonly health = 'up';
  readonly warmth = 1;
  /** An overloaded node rejects requests itself. A failover would not help, because its users have no session elsewhere. */
  readonly isFull = false;
  readonly isOneProcess = true;
  readonly addresses: readonly [NodeAddress];

  constructor(name: string, weight: number, mode: UpstreamCandidate['mode'], address: NodeAddress) {
    this.name = name;
    this.weight = weight;
    this.mode = mode;
    this.addresses = [address];
  }

  get inFlight(): number {
    return this.addresses[0].inFlight;
  }
}
