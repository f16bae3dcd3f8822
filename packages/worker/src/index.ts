/** The module that the supervisor passes to `--import` to turn the app's process into a worker. */
export const preloadEntry: URL = new URL('./preload.js', import.meta.url);
export { decideRelease } from './admission/release-rule.ts';
export { type LimpetResponse, RequestAdmission } from './admission/request-admission.ts';
export { RunningRequests } from './admission/running-requests.ts';
export { ViewFeed } from './control/view-feed.ts';
export { LogEngine } from './session-log/log-engine.ts';
export type { LogEngineOptions } from './session-log/log-engine-options.ts';
export { createSessionIdGenerator } from './store/session-id-generator.ts';
