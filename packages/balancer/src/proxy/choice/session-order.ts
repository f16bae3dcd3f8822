/*
 * What the router tells a session's later requests about this one, so that they reach the app in their order. `RequestHold` is where they
 * wait. For a request without a session, these functions do nothing.
 */

import { isSafe, type Member } from '@limpet/core';
import type { Destination } from '../../limits/concurrency.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import type { ProxyRequest } from '../request.ts';
import type { FailedAttempt } from '../results.ts';

/** A node, and the view by which it was chosen. */
export type ChosenNode = Pick<Destination, 'member' | 'view'>;

/** Later requests may follow this one to its node. `isDelayed`: Limpet itself has held it up. */
export function noteChosen(request: ProxyRequest, { member, view }: ChosenNode, isDelayed: boolean): void {
  // Delayed writes would leave together, and a busy worker reads its connections in an order of its own. So the session's next request
  // is held back until the worker has announced the start of this one.
  request.sessionPermit?.place.moveTo({ member, view, holdsNext: isDelayed && !isSafe(request.head.method) });
}

/** The request has left its node without having run. Later requests wait until it has another. */
export function noteNotRun(request: ProxyRequest): void {
  request.sessionPermit?.place.moveTo(null);
}

/** The app has got the request, so neither it nor an earlier one holds anybody back. */
export function noteStarted(request: ProxyRequest): void {
  request.sessionPermit?.place.pass();
}

/** If the attempt may have run, later requests no longer wait for this one, but still for earlier ones. */
export function noteFailed(request: ProxyRequest, result: FailedAttempt): void {
  const hasNotRun =
    result.kind === 'broken' ? result.isUnstarted === true : ['unsent', 'refused', 'ended'].includes(result.kind);
  if (hasNotRun) noteNotRun(request);
  else request.sessionPermit?.place.withdraw();
}

/** Whether the session's next request waits for `noteStarted` of this one. */
export const holdsNext = (request: ProxyRequest): boolean => request.sessionPermit?.place.target?.holdsNext === true;

/**
 * Where the earlier request has gone, if the session has moved to `primary` since. It may lie there unread, so this one goes the same way:
 * that worker runs both, or refuses both in their order.
 */
export function findFormerPrimary(cluster: ClusterState, request: ProxyRequest, primary: Member): ChosenNode | null {
  const former = request.sessionPermit?.place.earlier?.target ?? null;
  return former !== null && former.member.id !== primary.id && cluster.isListed(former.member) ? former : null;
}
