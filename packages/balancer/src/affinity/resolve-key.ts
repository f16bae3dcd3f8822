import type { PoolPlan } from '@limpet/config';
import type {
  AffinityMiss,
  AffinityMissReason,
  CandidateAddress,
  PinTable,
  SipKey,
  UpstreamCandidate,
  UpstreamChoice,
} from '@limpet/core';
import type { AffinityKey } from './affinity-keys.ts';
import { addressByHash, openOf, type TriedAddresses, untried } from './choose-upstream.ts';

/** An upstream, one of its addresses, and the reason for the choice. */
export interface ChosenEndpoint {
  readonly name: string;
  readonly address: CandidateAddress;
  readonly by: Extract<UpstreamChoice, { readonly kind: 'upstream' }>['by'];
}

export type KeyResolution =
  | { readonly kind: 'home'; readonly to: ChosenEndpoint }
  /** The key points to no upstream yet. */
  | { readonly kind: 'unknown' }
  /** The endpoint is unavailable. `to`: another address of the same upstream. `broken` is null if no session is known to be lost. */
  | { readonly kind: 'lost'; readonly to: ChosenEndpoint | null; readonly broken: AffinityMiss | null };

interface AffinityState {
  readonly plan: Pick<PoolPlan, 'failback'>;
  readonly table: PinTable;
  readonly rankKey: SipKey;
}

export function resolveAffinityKey(
  affinityKey: AffinityKey,
  candidates: readonly UpstreamCandidate[],
  tried: TriedAddresses,
  { plan, table, rankKey }: AffinityState,
  nowMs: number,
): KeyResolution {
  const { by, key } = affinityKey;
  const pin = table.find(key, nowMs);
  const name = pin?.upstream ?? affinityKey.names;
  if (name === null) return { kind: 'unknown' };
  const home = pin?.address ?? affinityKey.address;
  const candidate = candidateNamed(candidates, name);
  if (plan.failback && candidate?.isBackup && by !== 'link' && by !== 'connection') {
    // Users who began at a backup have no upstream to return to, so they are assigned like new ones.
    if (openOf(candidates, tried).some(({ isBackup, warmth }) => !isBackup && warmth > 0)) return { kind: 'unknown' };
  }
  const left = candidate === undefined ? [] : untried(candidate, tried);
  const address = addressTagged(left, home) ?? addressByHash(left, key, rankKey);
  const why = refusalOf(candidate, affinityKey.isArithmetic && pin === null);
  if (address === null || why !== null) {
    return { kind: 'lost', to: null, broken: { by, from: name, why: why ?? 'failed' } };
  }
  const to = { name, address, by };
  if (home === null || address.tag === home) return { kind: 'home', to };
  // The user's process has ended. The one that has its name now may run another version, such as a canary.
  if (candidate?.isOneProcess && candidate.mode === 'drain')
    return { kind: 'lost', to: null, broken: { by, from: name, why: 'restarted' } };
  // An upstream with a single address is one server whose address has changed.
  if (candidate?.addresses.length === 1)
    return { kind: 'lost', to, broken: candidate.isOneProcess ? { by, from: name, why: 'restarted' } : null };
  const isThere = addressTagged(candidate?.addresses ?? [], home) !== undefined;
  return { kind: 'lost', to, broken: { by, from: name, why: isThere ? 'failed' : 'gone' } };
}

export function candidateNamed(candidates: readonly UpstreamCandidate[], name: string): UpstreamCandidate | undefined {
  for (const candidate of candidates) if (candidate.name === name) return candidate;
  return undefined;
}

function addressTagged(addresses: readonly CandidateAddress[], tag: number | null): CandidateAddress | undefined {
  for (const address of addresses) if (address.tag === tag) return address;
  return undefined;
}

/** Why the upstream cannot take its pinned clients; null if it can. */
function refusalOf(candidate: UpstreamCandidate | undefined, isArithmetic: boolean): AffinityMissReason | null {
  if (candidate === undefined) return 'gone';
  if (candidate.mode === 'off') return 'off';
  if (candidate.health === 'down') return 'down';
  if (candidate.mode === 'drain' && isArithmetic) return 'drain';
  return candidate.isFull ? 'full' : null;
}
