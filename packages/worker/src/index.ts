export { type AdmissionRequest, RequestAdmission } from './admission/admission.ts';
export { decideRelease } from './admission/release-decision.ts';
export { RunningRequests } from './admission/running-requests.ts';
export { ViewFeed } from './control/control-client.ts';
