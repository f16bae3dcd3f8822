import type { SipKey } from '../base/siphash.ts';
import type { CandidateAddress, UpstreamCandidate } from './affinity-request.ts';
import { chooseByHash } from './choose-by-hash.ts';

/** Addresses that a request was sent to in vain. */
export type TriedAddresses = ReadonlySet<CandidateAddress>;

export const untried = ({ addresses }: UpstreamCandidate, tried: TriedAddresses): readonly CandidateAddress[] =>
  tried.size === 0 ? addresses : addresses.filter((address) => !tried.has(address));

/** The least busy one, for somebody who belongs nowhere yet. Among equals `draw`, a random number in [0, 1), decides. */
export function leastBusy(addresses: readonly CandidateAddress[], draw: number): CandidateAddress | null {
  const first = Math.floor(draw * addresses.length);
  let best: CandidateAddress | null = null;
  for (const address of [...addresses.slice(first), ...addresses.slice(0, first)]) {
    if (best === null || address.inFlight < best.inFlight) best = address;
  }
  return best;
}

/** The one that a key belongs to: the same in all balancers, however many requests somebody has under way. */
export function addressByHash(
  addresses: readonly CandidateAddress[],
  key: string,
  rankKey: SipKey,
): CandidateAddress | null {
  if (addresses.length < 2) return addresses[0] ?? null;
  const named = addresses.map((address) => ({ name: String(address.tag), weight: 1, address }));
  return chooseByHash(named, key, rankKey)?.address ?? null;
}
