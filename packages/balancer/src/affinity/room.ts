import type { AffinityRequest, Stickiness } from '@limpet/core';
import { hashValueFromRequest } from './session-ids.ts';

/**
 * Whether a hash at the start of the stickiness places this request, as the name of a room does. All users of a room must reach one worker,
 * so that comes before a session's node.
 */
export function namesRoom(stickiness: readonly Stickiness[], request: AffinityRequest): boolean {
  for (const method of stickiness) {
    if (method.kind !== 'hash') return false;
    if (hashValueFromRequest(method, request) !== null) return true;
  }
  return false;
}
