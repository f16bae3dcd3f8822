import { randomFillSync } from 'node:crypto';
import {
  armOf,
  assert,
  formatSessionId,
  type HomeTest,
  homesAt,
  type NodeId,
  placementBytes,
  placementOf,
  randomBytes,
  type SessionId,
  type SipKey,
  type View,
} from '@limpet/core';

/** Far beyond luck: n draws are expected among n nodes. Reaching it means that this node cannot be rank 1 at all. */
const drawsMax = 100_000;

const drawn = new Uint8Array(4_096);
let used = drawn.length;

/** Each byte is given out once. A call of the cryptographic source takes longer than all else that a draw needs. */
function fillAtRandom(bytes: Uint8Array<ArrayBuffer>): Uint8Array {
  if (used + bytes.length > drawn.length) {
    randomFillSync(drawn);
    used = 0;
  }
  for (let at = 0; at < bytes.length; at++) bytes[at] = drawn[used++] ?? 0;
  return bytes;
}

/**
 * Makes session ids whose home is `node` (P15): placement bytes are drawn until it is rank 1 in the ring.
 * A node that is home to nothing finishes what runs: its ids find theirs wherever they fall. `fill`
 * must come from a cryptographic source: ids are secret.
 */
export function createSessionIdGenerator(
  node: NodeId,
  isBest: HomeTest,
  macKeys: readonly SipKey[],
  view: () => View | null,
  fill: (bytes: Uint8Array<ArrayBuffer>) => Uint8Array = fillAtRandom,
): (sibling: SessionId | null) => SessionId {
  const [signingKey] = macKeys;
  assert(signingKey !== undefined, 'a cluster has a key to sign ids with');
  const drawPlacement = (): Uint8Array => {
    const placement = new Uint8Array(placementBytes);
    const now = view();
    const isHome = now === null ? null : homesAt(isBest, now, node);
    for (let draws = 0; draws < drawsMax; draws++) {
      fill(placement);
      if (isHome === null || isHome(placement)) break;
    }
    return placement;
  };
  return (sibling) =>
    formatSessionId(
      {
        arm: sibling === null ? (view()?.members[node]?.arm ?? 0) : armOf(sibling),
        placement: sibling === null ? drawPlacement() : placementOf(sibling),
        random: fill(new Uint8Array(randomBytes)),
      },
      signingKey,
    );
}
