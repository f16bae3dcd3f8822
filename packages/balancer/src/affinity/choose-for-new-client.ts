import type { AffinityRequest, CandidateAddress, ChoiceInputs, UpstreamCandidate } from '@limpet/core';
import { digest } from '@limpet/core';
import { drawOf } from './affinity-keys.ts';
import {
  addressByHash,
  avoidingBackups,
  avoidingEjected,
  chooseByHash,
  chooseByLoad,
  isOffered,
  leastBusy,
  openOf,
  type TriedAddresses,
  untried,
  weightNow,
} from './choose-upstream.ts';
import { isBrowser } from './new-client-groups.ts';
import type { PoolPins } from './pool-pins.ts';
import type { ChosenEndpoint } from './resolve-key.ts';

export interface NewClientChoice extends ChosenEndpoint {
  /** The version chosen for the user, even if none of its upstreams is available. */
  readonly version: string;
}

/** A request whose client is not pinned yet. */
export interface NewClient {
  readonly request: AffinityRequest;
  /** The name of its new-client group; null if each request counts as a separate client. */
  readonly clientGroup: string | null;
  /** Addresses where the client has authenticated its connection, or null. Anywhere else the user would be signed out. */
  readonly signedIn: SignedIn | null;
}

export type SignedIn = Pick<ReadonlySet<CandidateAddress>, 'has'>;

/**
 * Chooses a version, then an upstream for it. Returns null if no upstream takes new clients.
 *
 * A new browser's parallel requests may reach several balancers, which cannot coordinate in time. Each balancer therefore hashes the
 * group's name, so that all choose the same upstream.
 */
export function chooseForNewClient(
  pool: PoolPins,
  { request, clientGroup, signedIn }: NewClient,
  candidates: readonly UpstreamCandidate[],
  tried: TriedAddresses,
  { nowMs, draws }: ChoiceInputs,
): NewClientChoice | null {
  const { rankKey, versions } = pool;
  const [firstDraw, secondDraw, versionDraw] = draws;
  const open = openOf(candidates, tried);
  for (const candidate of signedIn === null ? [] : open) {
    const address = untried(candidate, tried).find((one) => signedIn?.has(one));
    if (address) return { name: candidate.name, address, by: 'load', version: versions.of(candidate.name) };
  }
  const isHashed = clientGroup !== null && pool.balancers > 1 && isBrowser(request);
  const key = isHashed ? pool.clientGroup.keyOf(clientGroup, nowMs) : null;
  const draw = key === null ? versionDraw : drawOf(digest(rankKey, `${key} version`));
  const { version, isNamed } = versions.choose(request, candidates.filter(isOffered), draw);
  // A user who names a version gets it even if all its upstreams are ejected.
  const eligible = avoidingBackups(
    isNamed
      ? avoidingEjected(versions.upstreamsOf(version, open))
      : versions.upstreamsOf(version, avoidingEjected(open)),
  );
  const joined = clientGroup === null ? null : join(pool, clientGroup, isNamed ? eligible : open, tried, nowMs);
  if (joined !== null) return { ...joined, version: versions.of(joined.name) };
  if (key === null) {
    const candidate = chooseByLoad(eligible, [firstDraw, secondDraw]);
    const address = candidate && leastBusy(untried(candidate, tried), secondDraw);
    return candidate && address && { name: candidate.name, address, by: 'load', version };
  }
  const shares = eligible.map((candidate) => ({ ...candidate, weight: weightNow(candidate) }));
  const candidate = chooseByHash(shares, key, rankKey);
  const address = candidate && addressByHash(untried(candidate, tried), key, rankKey);
  return candidate && address && { name: candidate.name, address, by: 'load', version };
}

/** The endpoint that other requests of the group were sent to, if it is still available. */
function join(
  { clientGroup }: PoolPins,
  name: string,
  open: readonly UpstreamCandidate[],
  tried: TriedAddresses,
  nowMs: number,
): ChosenEndpoint | null {
  const endpoint = clientGroup.join(name, nowMs);
  const candidate = open.find((one) => one.name === endpoint?.name);
  const address = candidate && untried(candidate, tried).find(({ tag }) => tag === endpoint?.address);
  return candidate && address ? { name: candidate.name, address, by: 'group' } : null;
}
