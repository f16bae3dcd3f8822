import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { attempt } from '@limpet/core';
import { bootId, isAlive } from '@limpet/system';

/* Root's record of each service's last backup. Every user can read it, so it has no secret, and no text of an app or of restic. */

/** The name of the units that make the backups. No service can have it. */
export const backupName = 'limpet-backup';
export const backupFolder = `/var/lib/${backupName}`;
export const lastBackupsFolder = join(backupFolder, 'last');

/** With this flag of `limpet backup`, the unit reports a backup that was killed. */
export const afterKillFlag = '--after-kill';

export const lastBackupFileOf = (name: string): string => join(lastBackupsFolder, `${name}.json`);

export type BackupOutcome = 'complete' | 'incomplete' | 'failed';

/** Later releases read these records, so fields are only added. Times are milliseconds since the epoch. */
export interface BackupRecord {
  /** Of the last backup that has ended. Null before the first. */
  readonly outcome: BackupOutcome | null;
  readonly endedAtMs: number | null;
  /** When the last complete backup began. */
  readonly completeAtMs: number | null;
  /** The process of a backup that has begun and not ended. */
  readonly running?: { readonly pid: number; readonly startTime: string | null; readonly boot: string | null };
}

export interface LastBackup {
  /** A backup that was killed has failed. Null before the service's first backup has ended. */
  readonly outcome: BackupOutcome | null;
  readonly completeAtMs: number | null;
  /** Whether the last complete backup is older than two days. */
  readonly isOverdue: boolean;
}

const overdueMs = 2 * 86_400_000;

const noBackup: BackupRecord = { outcome: null, endedAtMs: null, completeAtMs: null };

export const readBackupRecord = (name: string): BackupRecord =>
  attempt(() => ({ ...noBackup, ...JSON.parse(readFileSync(lastBackupFileOf(name), 'utf8')) }), noBackup);

/** With `hidepid`, a user cannot see root's processes, and so cannot tell. */
export const wasKilled = ({ running }: BackupRecord): boolean =>
  running !== undefined &&
  (running.boot !== bootId() || (existsSync('/proc/1/stat') && !isAlive(running.pid, running.startTime)));

export function describeRecord(record: BackupRecord, nowMs: number): LastBackup {
  const { outcome, completeAtMs } = record;
  const isOverdue = completeAtMs !== null && nowMs - completeAtMs > overdueMs;
  return { outcome: wasKilled(record) ? 'failed' : outcome, completeAtMs, isOverdue };
}

/** Null if this server has no backups set up. It never throws. */
export const readLastBackup = (name: string): LastBackup | null =>
  existsSync(lastBackupsFolder) ? describeRecord(readBackupRecord(name), Date.now()) : null;
