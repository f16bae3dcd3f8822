/* `limpet backup` and `limpet restore`. */

export { backUp, reportKilledBackup } from '../backup/back-up.ts';
export { readBackupSettings, takeAccess } from '../backup/backup-settings.ts';
export { assertRestic, nameOfRepository, Restic } from '../backup/restic.ts';
export { setUpBackups } from '../backup/set-up.ts';
export { formatSnapshotTime, listSnapshots, shortIdOf } from '../backup/snapshots.ts';
export { restore } from './restore.ts';
