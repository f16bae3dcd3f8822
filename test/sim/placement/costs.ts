import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { decideRoute, planRoutes, type RoutingTable } from '@limpet/balancer';
import {
  createFirstRankTest,
  createPlacementRank,
  createRank,
  defaultPlacementRules,
  formatSessionId,
  nodeIdAt,
  type PlacementRules,
  placementBytes,
  randomBytes,
  type SessionFamily,
  type SessionId,
  sessionPinsMax,
  sipKey,
  type View,
} from '@limpet/core';
import { createSessionIdGenerator } from '@limpet/session-log';
import { listNodes, writePlacement } from './spread.ts';

/** What Limpet's placement costs with this many nodes. Times are processor time, in microseconds. */
export interface Costs {
  readonly nodes: number;
  /** Finding the home of a session: what a balancer does for a request. */
  readonly homeUs: number;
  /** The same for a session that it was asked for lately. */
  readonly homeAgainUs: number;
  /** Finding the home and the buddy: what a node does to count a session. */
  readonly withBuddyUs: number;
  /** Making a session id whose home is the node that makes it. */
  readonly newIdUs: number;
  /** What a balancer routes by, in its memory. */
  readonly snapshotBytes: number;
  /** The same with as many exceptions, users who were put somewhere, as there can be. */
  readonly fullSnapshotBytes: number;
}

const rankKey = sipKey(Uint8Array.from({ length: 16 }, (_, at) => at + 1));
const macKey = sipKey(Uint8Array.from({ length: 16 }, (_, at) => 40 + at));

/** Fresh every time, as if it had come over a link. */
function makeView(count: number, homing: PlacementRules = defaultPlacementRules): View {
  const ring = listNodes(count);
  const members = Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1 }]));
  const rest = { leaving: [], members, copies: 2, keyId: 1, hashVersion: 1 };
  return JSON.parse(JSON.stringify({ term: 1, number: 1, ring, homing, ...rest }));
}

function makeId(at: number): SessionId {
  const placement = new Uint8Array(placementBytes);
  writePlacement(placement, at);
  const random = new Uint8Array(randomBytes);
  new DataView(random.buffer).setUint32(0, at);
  return formatSessionId({ versionSlot: 0, placement, random }, macKey);
}

const exceptionsOf = (count: number, nodes: number): PlacementRules => ({
  ...defaultPlacementRules,
  exceptions: Array.from({ length: count }, (_, at) => ({
    family: makeId(at).slice(0, 8) as SessionFamily,
    arm: 0,
    node: nodeIdAt((at % nodes) + 1),
    since: 1_800_000_000_000 + at,
  })),
});

/** The least of several rounds, each of at least 5 ms: whatever else runs on the machine can only add. */
function timeOf(run: (at: number) => unknown): number {
  let calls = 1;
  let least = Number.POSITIVE_INFINITY;
  for (let round = 0; round < 8;) {
    const before = process.cpuUsage();
    for (let at = 0; at < calls; at++) run(at);
    const { user, system } = process.cpuUsage(before);
    if (user + system < 5_000) {
      calls *= 2;
      continue;
    }
    least = Math.min(least, (user + system) / calls);
    round++;
  }
  return least;
}

/** Bytes that each of `count` results of `make` keeps in memory. */
async function memoryOf(count: number, make: (at: number) => unknown): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect: () => void = runInNewContext('gc');
  const used = async (): Promise<number> => {
    // What the stack still refers to is not collected, and what only that referred to is not the first time.
    for (let time = 0; time < 3; time++) {
      await setImmediate();
      collect();
    }
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  };
  const kept: unknown[] = Array.from({ length: count }, () => null);
  make(0);
  const before = await used();
  for (let at = 0; at < count; at++) kept[at] = make(at);
  const after = await used();
  // `kept` is read after the last collection, else it would be gone in it.
  return (after - before) / kept.length;
}

/** A snapshot that has routed a request: some of it is worked out only then. */
function useSnapshot(view: View): RoutingTable {
  const table = planRoutes(view, createRank(rankKey));
  decideRoute(table, makeId(1), () => 0, [0, 0]);
  return table;
}

export async function measureCosts(nodes: number): Promise<Costs> {
  const view = makeView(nodes);
  const rank = createPlacementRank(rankKey);
  const placement = new Uint8Array(placementBytes);
  const ring = Object.freeze([...view.ring]);
  const timeTop = (top: number, numberOf: (at: number) => number): number =>
    timeOf((at) => {
      writePlacement(placement, numberOf(at));
      return rank(placement, ring, defaultPlacementRules.weights, top);
    });
  let last = 0;
  const another = (): number => last++;
  const mint = createSessionIdGenerator(
    nodeIdAt(Math.ceil(nodes / 2)),
    createFirstRankTest(rankKey),
    [macKey],
    () => view,
  );
  const exceptions = exceptionsOf(sessionPinsMax, nodes);
  return {
    nodes,
    homeUs: timeTop(1, another),
    homeAgainUs: timeTop(1, (at) => at % 100),
    withBuddyUs: timeTop(2, another),
    newIdUs: timeOf(() => mint(null)),
    // Of small ones many, else what the engine itself keeps or drops meanwhile would show.
    snapshotBytes: await memoryOf(Math.max(20, Math.ceil(5_000 / nodes)), () => useSnapshot(makeView(nodes))),
    fullSnapshotBytes: await memoryOf(3, () => useSnapshot(makeView(nodes, exceptions))),
  };
}

/** Bytes that one session takes in a table from session ids to nodes, which is what Limpet does without. */
export async function measureTableEntry(): Promise<number> {
  // A sixteenth of a million: a table of a million is as full, since both double as they grow.
  const sessions = 62_500;
  const node = nodeIdAt(1);
  // In one piece, as a request brings it: one just made is kept in parts until somebody reads it.
  const spell = (id: SessionId): string => Buffer.from(id, 'latin1').toString('latin1');
  const fill = () => new Map(Array.from({ length: sessions }, (_, at) => [spell(makeId(at)), node]));
  return (await memoryOf(1, fill)) / sessions;
}
