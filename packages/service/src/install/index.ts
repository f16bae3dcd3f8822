/* `limpet service install` and `uninstall`. */

export { enterAppDir } from '../plan/choose-app-dir.ts';
export { describeJobs } from '../plan/choose-jobs.ts';
export { findInstalled } from '../plan/choose-place.ts';
export { describeDropped } from '../plan/drop-flags.ts';
export { listBackupPaths, planService } from '../plan/plan-service.ts';
export { installService } from './install-service.ts';
export { uninstallService } from './uninstall-service.ts';
