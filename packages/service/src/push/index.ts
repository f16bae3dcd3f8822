/* `limpet receive`, and the return to an earlier release. */

export { readBuild } from './build.ts';
export { deployPush } from './deploy-push.ts';
export { describeRelease, formatSubject, type KeptRelease, listKeptReleases } from './kept-releases.ts';
export { hasMigrated, readMigration, reportMigration, staysMigrated, waitForMigration } from './migration.ts';
export { findPrevious, restoreRelease } from './previous-release.ts';
export { afterUpdate, beforeUpdate, branch, isForced, readUpdates } from './pushed-branch.ts';
export { testRelease } from './release-test.ts';
export { dropGitVariables, GitRepository } from './repository.ts';
export { absentCodes, type DeployRelease, PushSite } from './site.ts';
