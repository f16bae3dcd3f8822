/** What `--import` is given to make a worker of a process that the supervisor started. */
export const preloadEntry: URL = new URL('./preload.js', import.meta.url);
export { createSessionIdGenerator } from './mint.ts';
export { type LimpetResponse, RequestAdmission } from './reception.ts';
export { decideRelease } from './release-rule.ts';
export { RunningRequests } from './running.ts';
export { LogEngine } from './session-log/log-engine.ts';
export type { LogEngineOptions } from './session-log/log-engine-options.ts';
export { ViewFeed } from './view-feed.ts';
