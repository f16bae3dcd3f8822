import type { NodeId, SessionId } from '../base/ids.ts';
import { type Sip64, type SipKey, sipHash, sipKey } from '../base/siphash.ts';
import { placementBytes, readPlacement } from './session-id.ts';
import type { Weights } from './view.ts';

/* The hash: it puts any set of nodes into an order that depends only on the session id. placement-ring.ts applies it to a view. */

export const evenWeights: Weights = {};

/** Members of `set`, best first; only the best `top` of them when it is given. */
export type Rank = (id: SessionId, set: readonly NodeId[], weights?: Weights, top?: number) => readonly NodeId[];

/** The same for placement bytes without an id. */
export type PlacementRank = (
  placement: Uint8Array,
  set: readonly NodeId[],
  weights?: Weights,
  top?: number,
) => readonly NodeId[];

/** Returns a test for whether `node` ranks first. A node draws placements for a new id until one passes. `set` must not change. */
export type FirstRankTest = (
  node: NodeId,
  set: readonly NodeId[],
  weights?: Weights,
) => (placement: Uint8Array) => boolean;

/** Ranks the placement bytes of session ids. Without the cluster's key, an attacker cannot aim an id at a node. */
export function createRank(key: SipKey): Rank {
  const rank = createPlacementRank(key);
  const placement = new Uint8Array(placementBytes);
  return (id, set, weights, top) => {
    readPlacement(id, placement);
    return rank(placement, set, weights, top);
  };
}

/** Ranks placements under the cluster's key. */
export function createPlacementRank(key: SipKey): PlacementRank {
  return (placement, set, weights, top) => rankHash(sipHash(key, placement), set, weights, top);
}

/** A test stops at the first member that outranks the node: on average after about ln n of n members. */
export function createFirstRankTest(key: SipKey): FirstRankTest {
  return (node, set, weights = evenWeights) => {
    const members = rankedMembersOf(set, weights);
    const own = members.ids.indexOf(node);
    return (placement) => {
      if (own < 0) return false;
      const hash = sipHash(key, placement);
      const mine = score(hash, members, own);
      for (let other = 0; other < members.ids.length; other++) {
        const theirs = score(hash, members, other);
        if (theirs > mine || (theirs === mine && wins(hash, members, other, own))) return false;
      }
      return true;
    };
  };
}

/** A set of members as ranking reads it: everything that does not depend on the placement, in flat arrays. */
interface RankedMembers {
  readonly given: Weights;
  readonly ids: readonly NodeId[];
  /** Two halves per member, high then low. */
  readonly seeds: Int32Array;
  /** Null when all are equal: then the draws alone give the same order, without a logarithm per member. */
  readonly weights: Float64Array | null;
  /** Null for an array that may still change, and for few members: they are ranked as quickly as looked up. */
  readonly recent: RankCache | null;
}

/** From this many members on, the cache is faster than ranking. */
const recentFrom = 16;

/** Up to this many results are kept by insertion sort, whose cost is quadratic. */
const insertionMax = 64;

// Fixed for `hashVersion` 1. It can be public, because a seed only distinguishes members; the placement's hash is the secret.
const seedKey = sipKey(Uint8Array.from({ length: 16 }, (_, at) => at));

/** Ignores the incarnation, so that a restarted worker gets its sessions back. */
function seedOf(id: NodeId): Sip64 {
  return sipHash(
    seedKey,
    Uint8Array.from(id, (character) => character.charCodeAt(0)),
  );
}

/** Cached per `set` array. All rankings in a view use the same arrays, and the entries are collected with the view. */
const preparedMembers = new WeakMap<readonly NodeId[], RankedMembers>();

function rankedMembersOf(set: readonly NodeId[], given: Weights): RankedMembers {
  const known = preparedMembers.get(set);
  // The caller may have changed an unfrozen array in place, so its ids are compared too.
  if (known !== undefined && known.given === given && (Object.isFrozen(set) || isSame(known.ids, set))) return known;
  return prepareMembers(set, given);
}

/** Computes what ranking needs of a set, and remembers it. */
export function prepareMembers(set: readonly NodeId[], given: Weights): RankedMembers {
  const seeds = new Int32Array(2 * set.length);
  const weights = new Float64Array(set.length);
  set.forEach((id, at) => {
    const seed = seedOf(id);
    seeds[2 * at] = seed.high;
    seeds[2 * at + 1] = seed.low;
    weights[at] = given[id] ?? 1;
  });
  const equal = weights.every((weight) => weight === weights[0]);
  const recent = Object.isFrozen(set) && set.length >= recentFrom ? new RankCache() : null;
  const members: RankedMembers = { given, ids: [...set], seeds, weights: equal ? null : weights, recent };
  preparedMembers.set(set, members);
  return members;
}

function isSame(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  if (a.length !== b.length) return false;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}

/**
 * A member's pseudo-random number for one placement: strictly between 0 and 1, in steps of 2⁻⁵² (with one more bit the greatest would round
 * up to 1). The mix is a 64-bit bijection in which every input bit affects every output bit. It need not be secret, because `hash` is
 * already unpredictable; it only has to make the members' draws independent.
 */
function draw(hash: Sip64, seeds: Int32Array, at: number): number {
  let a = hash.high ^ (seeds[2 * at] ?? 0);
  let b = hash.low ^ (seeds[2 * at + 1] ?? 0);
  a = Math.imul(a ^ (a >>> 16), 0x85ebca6b);
  b = (b + a) | 0;
  b = Math.imul(b ^ (b >>> 13), 0xc2b2ae35);
  a = (a + b) | 0;
  a = Math.imul(a ^ (a >>> 15), 0x2c1b3c6d);
  b = (b + a) | 0;
  b = Math.imul(b ^ (b >>> 12), 0x297a2d39);
  a = (a + b) | 0;
  a = Math.imul(a ^ (a >>> 16), 0x7feb352d);
  b = (b + (a ^ (a >>> 15))) | 0;
  b ^= b >>> 16;
  return ((a >>> 0) * 0x100000 + (b >>> 12) + 0.5) / 0x10000000000000;
}

/**
 * Rendezvous hashing with weights: the greatest −w / ln u comes first, with probability w / Σw. Source: Schindelhauer
 * and Schomaker, "Weighted distributed hash tables" (2005). With equal weights u itself has the same order, because
 * the logarithm of two draws 2⁻⁵² apart never comes out the wrong way round.
 */
function score(hash: Sip64, members: RankedMembers, at: number): number {
  const u = draw(hash, members.seeds, at);
  return members.weights === null ? u : -(members.weights[at] ?? 0) / Math.log(u);
}

/** Whether `a` ranks before `b` with the same score: the draw decides, then the id. A total order on every machine. */
function wins(hash: Sip64, members: RankedMembers, a: number, b: number): boolean {
  const difference = draw(hash, members.seeds, a) - draw(hash, members.seeds, b);
  return difference !== 0 ? difference > 0 : (members.ids[a] ?? '') < (members.ids[b] ?? '');
}

// Scratch space for one synchronous call, so that a ranking allocates only its result.
const bestScores = new Float64Array(insertionMax);
const bestMembers = new Int32Array(insertionMax);

function rankHash(
  hash: Sip64,
  set: readonly NodeId[],
  weights: Weights = evenWeights,
  top: number = set.length,
): readonly NodeId[] {
  const members = rankedMembersOf(set, weights);
  const { ids } = members;
  const keep = Math.min(top, ids.length);
  if (keep > insertionMax) return rankAll(hash, members).slice(0, keep);
  const recent = keep === 1 ? members.recent : null;
  const place = recent?.find(hash) ?? -1;
  // V8 reads a negative index as a property name, which is slow.
  const known = place < 0 ? undefined : ids[place];
  if (known !== undefined) return [known];
  let size = 0;
  for (let member = 0; member < ids.length; member++) {
    const mine = score(hash, members, member);
    let at = size;
    for (; at > 0; at--) {
      const other = bestScores[at - 1] ?? 0;
      if (other > mine) break;
      if (other === mine && !wins(hash, members, member, bestMembers[at - 1] ?? 0)) break;
      if (at < keep) {
        bestScores[at] = other;
        bestMembers[at] = bestMembers[at - 1] ?? 0;
      }
    }
    if (at >= keep) continue;
    bestScores[at] = mine;
    bestMembers[at] = member;
    if (size < keep) size++;
  }
  recent?.keep(hash, bestMembers[0] ?? 0);
  const ranked: NodeId[] = [];
  for (let at = 0; at < size; at++) {
    const id = ids[bestMembers[at] ?? 0];
    if (id !== undefined) ranked.push(id);
  }
  return ranked;
}

function rankAll(hash: Sip64, members: RankedMembers): readonly NodeId[] {
  const scored = members.ids.map((id, at) => ({ id, at, score: score(hash, members, at) }));
  scored.sort((a, b) => b.score - a.score || (wins(hash, members, a.at, b.at) ? -1 : 1));
  return scored.map(({ id }) => id);
}

/** A power of two, and more than a cluster can have members. */
const slots = 32_768;

/**
 * Caches the best member by placement hash, because most requests come from users who have just sent one. The cache is direct-mapped and a
 * collision overwrites, so it needs no sweep and stays at 256 KB.
 */
class RankCache {
  /** Two words per slot: the hash's high half, and its low half with the slot bits replaced by the member's index plus 1. */
  readonly #words = new Int32Array(2 * slots);

  /** The member's index, or -1. All 64 bits of the hash are compared. */
  find({ high, low }: Sip64): number {
    const slot = 2 * (low & (slots - 1));
    const found = this.#words[slot + 1] ?? 0;
    const isIts = this.#words[slot] === (high | 0) && ((found ^ low) & -slots) === 0;
    return isIts ? (found & (slots - 1)) - 1 : -1;
  }

  keep({ high, low }: Sip64, place: number): void {
    const slot = 2 * (low & (slots - 1));
    this.#words[slot] = high;
    this.#words[slot + 1] = (low & -slots) | (place + 1);
  }
}
