import { type NodeId, nodeIndexOf } from '../base/ids.ts';
import type { Member, View } from '../placement/view.ts';

/** Pure functions that derive the content of the next view. The caller numbers it. */

export const sorted = (ids: readonly NodeId[]): readonly NodeId[] =>
  [...ids].sort((a, b) => nodeIndexOf(a) - nodeIndexOf(b));
const minus = (ids: readonly NodeId[], node: NodeId): readonly NodeId[] => ids.filter((id) => id !== node);

export function withoutMember(view: View, node: NodeId): View {
  const { [node]: _, ...members } = view.members;
  return { ...view, ring: minus(view.ring, node), leaving: minus(view.leaving, node), members };
}

/** With `member` in the ring. It may be one that was leaving. */
export function joining(view: View, member: Member): View {
  const ring = sorted([...view.ring, member.id]);
  return { ...view, ring, leaving: minus(view.leaving, member.id), members: { ...view.members, [member.id]: member } };
}

/** With `node` out of the ring. It stays a member until it has finished its requests and ended. */
export const draining = (view: View, node: NodeId): View => ({
  ...view,
  ring: minus(view.ring, node),
  leaving: sorted([...view.leaving, node]),
});
