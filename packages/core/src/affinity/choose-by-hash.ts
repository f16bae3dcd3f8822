import { hashText } from '../base/digest.ts';
import type { SipKey } from '../base/siphash.ts';

/**
 * The one of these upstreams that a key belongs to: rendezvous hashing by weight, as nodes are ranked (rank.ts), so the keys of one
 * that is missing spread over all others, and no other key moves. Null for none.
 */
export function chooseByHash<Upstream extends { readonly name: string; readonly weight: number }>(
  upstreams: readonly Upstream[],
  key: string,
  rankKey: SipKey,
): Upstream | null {
  let best: Upstream | null = null;
  let bestScore = 0;
  for (const upstream of upstreams) {
    // The key is a digest already; hashing it with the name gives each pair a draw of its own.
    const { high } = hashText(rankKey, `${key} ${upstream.name}`);
    const score = -upstream.weight / Math.log((high + 0.5) / 2 ** 32);
    if (score > bestScore) {
      best = upstream;
      bestScore = score;
    }
  }
  return best;
}
