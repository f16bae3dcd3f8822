import type { UpstreamCandidate } from './affinity-request.ts';
import { type TriedAddresses, untried } from './choose-address.ts';

/** Whether it is to get people who are pinned nowhere, if it can. */
export const isOffered = ({ mode, weight }: UpstreamCandidate): boolean => mode === 'serve' && weight > 0;

/** Those who can take somebody who is pinned nowhere. */
export const openOf = (candidates: readonly UpstreamCandidate[], tried: TriedAddresses): readonly UpstreamCandidate[] =>
  candidates.filter((candidate) => isOffered(candidate) && canTake(candidate, tried));

export const canTake = (candidate: UpstreamCandidate, tried: TriedAddresses): boolean =>
  candidate.health === 'up' && !candidate.isFull && untried(candidate, tried).length > 0;

/**
 * The less busy of two upstreams, drawn by their weights with `draws`, two numbers in [0, 1): one that is twice as heavy is
 * drawn twice as often and may be twice as busy. Null when none of `open` is there.
 */
export function chooseByLoad(
  open: readonly UpstreamCandidate[],
  draws: readonly [number, number],
): UpstreamCandidate | null {
  const first = drawByWeight(open, draws[0]);
  if (first === null) return null;
  // The second draw is among the others, so that two are compared whenever there are two.
  const others = open.filter((candidate) => candidate !== first);
  const second = drawByWeight(others, draws[1]);
  return second !== null && business(second) < business(first) ? second : first;
}

/** The share that counts now. One that starts slowly still gets a hundredth: nobody could see otherwise whether it serves. */
export const weightNow = (candidate: UpstreamCandidate): number => candidate.weight * Math.max(candidate.warmth, 0.01);

/** Two that are idle are equal, whatever they weigh: then the first draw decides, and the weights are in that. */
const business = (candidate: UpstreamCandidate): number => candidate.inFlight / weightNow(candidate);

function drawByWeight(candidates: readonly UpstreamCandidate[], draw: number): UpstreamCandidate | null {
  let rest = draw * candidates.reduce((sum, candidate) => sum + weightNow(candidate), 0);
  for (const candidate of candidates) {
    rest -= weightNow(candidate);
    if (rest < 0) return candidate;
  }
  // Rounding may leave a crumb behind the last one.
  return candidates.at(-1) ?? null;
}
