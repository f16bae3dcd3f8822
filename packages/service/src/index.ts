/* What every command needs to know about the services of a machine. */

export { yieldToGlobalLimpet } from './copies/launcher.ts';
export { isInside } from './files/app-files.ts';
export { findFrontWarnings } from './front/haproxy.ts';
export { adviseOnCertbotFiles, warnOfBlockedRenewals } from './https/certbot-advice.ts';
export { listHttpRenewals } from './https/certbot-files.ts';
export { domainsOf, namesOf } from './https/domains.ts';
export { realOf, statOf } from './machine/changes.ts';
export { type Account, assertSystemd, becomeUser, findAccount, isRoot, serviceError } from './machine/machine.ts';
export { ignoreSignals, isPushing, lockPushes } from './machine/push-lock.ts';
export { lockServices } from './machine/services-lock.ts';
export { Units } from './machine/units.ts';
export { describeOwnFiles } from './permissions/own-files.ts';
export { warnOfOpenFolder } from './permissions/sites-apart.ts';
export { findKeysFile } from './records/account.ts';
export {
  assertDataIsInPlace,
  findServiceAt,
  type InstalledService,
  readServices,
  repositoryOf,
  type Service,
  startArguments,
  stateFolderOf,
  userOf,
  workingFolderOf,
} from './records/installed-services.ts';
export {
  afterKillFlag,
  type LastBackup,
  readLastBackup,
} from './records/last-backup.ts';
export { appFolderOf, commitOf } from './releases/release-record.ts';
export { findWritablePaths } from './releases/writable-paths.ts';
export { addressesOfSocket } from './systemd/ports.ts';
export { filesOf, frontUnit, type ServicePlan, sleepExitCode } from './systemd/service-files.ts';
export { asleepSince, keepAwake, readSleepPhase, waitWhile, wake } from './systemd/sleep.ts';
export { findUnitObstacle, formatUpgradeByRestart } from './systemd/unit-checks.ts';
export { readUnitVariables, rootsFilesVariable } from './systemd/unit-variables.ts';
export { findAppTarget, findCheckTarget, findClusterTarget, searchCluster, type Target } from './target/find-target.ts';
export { askStatus, parseResult, runAsUser } from './target/run-as-user.ts';
export { adviseUpgrade, findUpgradeWarnings } from './target/upgrade-advice.ts';
