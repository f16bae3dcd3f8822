import { ago } from '@limpet/cli-base/terminal/units';
import type { LastBackup } from '@limpet/service';

/** Such as `3 h ago`. */
export const formatBackupAge = ({ completeAtMs }: LastBackup): string =>
  completeAtMs === null ? 'none' : ago(completeAtMs);

/** The line of the status, if the server makes backups. The list of problems has the warnings. */
export const formatBackup = (backup: LastBackup | null): readonly string[] =>
  backup === null ? [] : [`last complete backup: ${formatBackupAge(backup)}`];
