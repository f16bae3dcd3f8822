export {
  type AdmissionRequest,
  RequestAdmission,
  RunningRequests,
} from './admission/admission.ts';
export { decideRelease } from './admission/gate.ts';
export { ViewFeed } from './control/control-client.ts';
