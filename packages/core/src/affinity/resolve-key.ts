import type { SipKey } from '../base/siphash.ts';
import type { PinTable } from '../upstreams/pin-table.ts';
import type { AffinityKey } from './affinity-keys.ts';
import type {
  AffinityMiss,
  AffinityMissReason,
  CandidateAddress,
  UpstreamCandidate,
  UpstreamChoice,
} from './affinity-request.ts';
import { addressByHash, type TriedAddresses, untried } from './choose-address.ts';

/** An upstream, one of its addresses, and why these. */
export interface ChosenEndpoint {
  readonly name: string;
  readonly address: CandidateAddress;
  readonly by: Extract<UpstreamChoice, { readonly kind: 'upstream' }>['by'];
}

/** Where a clue leads to. */
export type KeyResolution =
  | { readonly kind: 'home'; readonly to: ChosenEndpoint }
  /** It names nobody yet. */
  | { readonly kind: 'unknown' }
  /** Not there. `to`: another address of the same upstream; `broken` null: nothing is known to be lost by that. */
  | { readonly kind: 'lost'; readonly to: ChosenEndpoint | null; readonly broken: AffinityMiss | null };

/** What is known besides the request. */
interface AffinityState {
  readonly table: PinTable;
  readonly rankKey: SipKey;
}

export function resolveAffinityKey(
  affinityKey: AffinityKey,
  candidates: readonly UpstreamCandidate[],
  tried: TriedAddresses,
  { table, rankKey }: AffinityState,
  nowMs: number,
): KeyResolution {
  const { by, key } = affinityKey;
  const pin = table.find(key, nowMs);
  const name = pin?.upstream ?? affinityKey.names;
  if (name === null) return { kind: 'unknown' };
  const home = pin?.address ?? affinityKey.address;
  const candidate = candidates.find((one) => one.name === name);
  const left = candidate === undefined ? [] : untried(candidate, tried);
  const address = left.find(({ tag }) => tag === home) ?? addressByHash(left, key, rankKey);
  const why = refusalOf(candidate, affinityKey.isArithmetic && pin === null);
  if (address === null || why !== null) {
    return { kind: 'lost', to: null, broken: { by, from: name, why: why ?? 'failed' } };
  }
  const to = { name, address, by };
  if (home === null || address.tag === home) return { kind: 'home', to };
  // A name with one address is one program, which has been started somewhere else.
  if (candidate?.addresses.length === 1)
    return { kind: 'lost', to, broken: candidate.isOneProcess ? { by, from: name, why: 'restarted' } : null };
  const isThere = candidate?.addresses.some(({ tag }) => tag === home);
  return { kind: 'lost', to, broken: { by, from: name, why: isThere ? 'failed' : 'gone' } };
}

/** Why nobody who belongs there is sent there; null when he is. */
function refusalOf(candidate: UpstreamCandidate | undefined, isArithmetic: boolean): AffinityMissReason | null {
  if (candidate === undefined) return 'gone';
  if (candidate.mode === 'off') return 'off';
  if (candidate.health === 'down') return 'down';
  if (candidate.mode === 'drain' && isArithmetic) return 'drain';
  return candidate.isFull ? 'full' : null;
}
