export * from './affinity/affinity-request.ts';
export {
  type DetectedId,
  idsInHeaders,
  idsInQuery,
  idsInTarget,
  isIdName,
  isLikelyId,
  isPollTarget,
  isSessionName,
  isState,
  likelyIdsFromRequest,
  likelyIdsFromResponse,
  mcpHeader,
} from './affinity/detected-ids.ts';
export * from './base/attempt.ts';
export * from './base/collections.ts';
export * from './base/failure-time.ts';
export * from './base/ids.ts';
export * from './base/siphash.ts';
export * from './base/unreachable.ts';
export * from './base/user-text.ts';
export * from './errors/errors.ts';
export { storeRemedyOf } from './errors/repository-errors.ts';
export * from './errors/warnings.ts';
export * from './http/headers.ts';
export * from './http/idempotency-key.ts';
export * from './http/networks.ts';
export * from './http/open-files.ts';
export * from './membership/health.ts';
export * from './membership/membership.ts';
export * from './membership/one-node.ts';
export * from './placement/placement-ring.ts';
export * from './placement/rank.ts';
export * from './placement/sealed-id.ts';
export * from './placement/session-id.ts';
export * from './placement/versions.ts';
export * from './placement/view.ts';
export * from './protocol/counters.ts';
export * from './protocol/headers.ts';
export * from './protocol/listener-settings.ts';
export * from './protocol/messages.ts';
export * from './protocol/problems.ts';
export * from './protocol/release.ts';
export * from './protocol/shown-status.ts';
export * from './protocol/store.ts';
export * from './protocol/verdicts.ts';
export * from './protocol/welcome.ts';
export * from './record/budget.ts';
export * from './record/plain-serializer.ts';
export * from './record/record.ts';
export * from './record/v8-format.ts';
export * from './routing/crash-suspects.ts';
export * from './routing/retry.ts';
export * from './upstreams/pin-table.ts';
export * from './upstreams/pool.ts';
