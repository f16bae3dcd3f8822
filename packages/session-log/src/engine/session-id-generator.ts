import { randomFillSync } from 'node:crypto';
import {
  assert,
  type FirstRankTest,
  formatSessionId,
  type NodeId,
  placementBytes,
  placementOf,
  primaryTestFor,
  randomBytes,
  type SessionId,
  type SipKey,
  type View,
  versionSlotOf,
  versionSlotOfMember,
} from '@limpet/core';

/** With n nodes, n draws are expected. The limit is reached only if this node can never rank first. */
const drawsMax = 100_000;

const drawn = new Uint8Array(4_096);
let used = drawn.length;

/** Takes random bytes from a pool, each only once, because a call of `randomFillSync` costs more than the rest of a draw. */
function fillAtRandom(bytes: Uint8Array<ArrayBuffer>): Uint8Array {
  if (used + bytes.length > drawn.length) {
    randomFillSync(drawn);
    used = 0;
  }
  for (let at = 0; at < bytes.length; at++) bytes[at] = drawn[used++] ?? 0;
  return bytes;
}

/**
 * Generates session ids whose primary is `node`, by drawing placement bytes until it ranks first. A node that can be no primary, such as a
 * draining one, takes the first draw. `fill` must be cryptographically secure, because ids are secret.
 */
export function createSessionIdGenerator(
  node: NodeId,
  isBest: FirstRankTest,
  macKeys: readonly SipKey[],
  view: () => View | null,
  fill: (bytes: Uint8Array<ArrayBuffer>) => Uint8Array = fillAtRandom,
): (sibling: SessionId | null) => SessionId {
  const [signingKey] = macKeys;
  assert(signingKey !== undefined, 'a cluster has a key to sign ids with');
  const drawPlacement = (): Uint8Array => {
    const placement = new Uint8Array(placementBytes);
    const now = view();
    const isPrimary = now === null ? null : primaryTestFor(isBest, now, node);
    for (let draws = 0; draws < drawsMax; draws++) {
      fill(placement);
      if (isPrimary === null || isPrimary(placement)) break;
    }
    return placement;
  };
  return (sibling) =>
    formatSessionId(
      {
        versionSlot: sibling === null ? versionSlotOfMember(view()?.members[node]) : versionSlotOf(sibling),
        placement: sibling === null ? drawPlacement() : placementOf(sibling),
        random: fill(new Uint8Array(randomBytes)),
      },
      signingKey,
    );
}
