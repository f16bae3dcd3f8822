import {
  acceptsNewSessions,
  compareViews,
  hasMember,
  homeOf,
  type NodeId,
  type Rank,
  type SessionId,
  type View,
  type ViewNumber,
} from '@limpet/core';

/** Whether this worker may serve a request ("Admission" in docs/protocol.md). */
export type AdmissionRule =
  | { readonly kind: 'serve' }
  /** The balancer knows a newer view: wait for it. */
  | { readonly kind: 'wait' }
  /** 421: nothing has run here. */
  | { readonly kind: 'elsewhere'; readonly why: 'not-member' | 'not-primary' | 'not-in-ring' };

export interface AdmissionInput {
  readonly node: NodeId;
  readonly incarnation: number;
  readonly view: View | null;
  /** The view that the balancer routed by. If it is older, the worker's own view decides. */
  readonly asked: ViewNumber;
  readonly session: SessionId | null;
  readonly rank: Rank;
}

export function decideAdmission({ node, incarnation, view, asked, session, rank }: AdmissionInput): AdmissionRule {
  if (view === null || compareViews(asked, view) > 0) return { kind: 'wait' };
  if (!hasMember(view, node, incarnation)) return { kind: 'elsewhere', why: 'not-member' };
  if (session === null) {
    // This node would be the primary of a session created here, and a draining member takes no new sessions.
    return acceptsNewSessions(view, node) ? { kind: 'serve' } : { kind: 'elsewhere', why: 'not-in-ring' };
  }
  return homeOf(rank, view, session) === node ? { kind: 'serve' } : { kind: 'elsewhere', why: 'not-primary' };
}
