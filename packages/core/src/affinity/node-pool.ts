import type { NodeId } from '../base/ids.ts';
import { acceptsNewSessions } from '../placement/assignment.ts';
import { formatAddress, type Member } from '../placement/view.ts';
import { openTo, type RoutingTable } from '../routing/route.ts';
import { nodePool, type PoolPlan, type Stickiness } from '../upstreams/pool.ts';
import { tagOf } from '../upstreams/tag.ts';
import type { CandidateAddress, UpstreamCandidate } from './affinity-request.ts';
import type { VersionAssignment } from './version-pins.ts';

/**
 * How users find their node, unless an option says otherwise, when the app has sessions of its own: by the session id that it sends, else by
 * a cookie of Limpet's. Where there is such a cookie it decides, because a value that looks like an id may belong to many users. An id is
 * remembered for a week, for as long as people leave a tab open.
 */
export const nodeStickiness: readonly Stickiness[] = [
  { kind: 'insert', cookie: 'limpet-node', lifeMs: null, isSliding: false, sameSite: 'lax' },
  { kind: 'detect', idleMs: 7 * 24 * 60 * 60 * 1000 },
];

/** The nodes as a pool: what holds users at foreign programs holds them at a node. */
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
 * The nodes to which a user without a session of Limpet may be sent. New users go to nodes of the version in `greeting`. Nodes of another
 * version only keep users that they have, and not those who have asked for their version or have seen it. `known`: every node so far.
 */
export function nodeCandidates(
  table: RoutingTable,
  known: readonly string[],
  greeting: Pick<VersionAssignment, 'arm' | 'isDrawn'> | null,
  inFlight: (member: Member) => number,
): readonly UpstreamCandidate[] {
  const { view } = table;
  const open: readonly string[] = openTo(table, greeting?.arm ?? null);
  return known.map((name): UpstreamCandidate => {
    const member = view.members[name];
    const weight = view.homing?.weights[name as NodeId] ?? 1;
    if (member === undefined) return { ...gone, name, weight };
    const isOpen = open.includes(name);
    const isOther = greeting !== null && greeting.isDrawn !== true && !isOpen;
    const mode = !acceptsNewSessions(view, member.id) || isOther ? 'off' : isOpen ? 'serve' : 'drain';
    const address = new NodeAddress(member, inFlight);
    return new NodeCandidate(name, weight, mode, address);
  });
}

const gone = { mode: 'serve', health: 'down', warmth: 1, inFlight: 0, isFull: false, addresses: [] } as const;

/** What stands for one life of a node in pins and cookies. */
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
  /** A node that has too much to do says so itself: elsewhere its users would have no session. */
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
