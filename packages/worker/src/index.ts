/** The module that the supervisor passes to `--import` to turn the app's process into a worker. */
export const preloadEntry: URL = new URL('./preload.js', import.meta.url);
export {
  type AdmissionRequest,
  type LimpetResponse,
  RequestAdmission,
  RunningRequests,
} from './admission/admission.ts';
export { decideRelease } from './admission/gate.ts';
export { ViewFeed } from './control/control-client.ts';
