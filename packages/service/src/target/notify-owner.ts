import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Service } from '../records/installed-services.ts';
import type { BackupOutcome } from '../records/last-backup.ts';
import { readRootsFiles, rootsFilesVariable } from '../systemd/unit-variables.ts';
import { planCommand } from './run-as-user.ts';

/** Enough for all attempts of one message. A message that is left then is sent later. */
const notifyMsMax = 120_000;

/**
 * For root, after each backup: lets the service's own Limpet tell the owner what has changed, as the service's user. It needs no
 * supervisor, does nothing without `--notify`, and never rejects.
 */
export async function notifyOfBackup(service: Service, outcome: BackupOutcome): Promise<void> {
  try {
    const { words, env } = planCommand(service, ['notify', `--backup=${outcome}`]);
    const variables = { ...env, [rootsFilesVariable]: JSON.stringify(readRootsFiles(service)) };
    // In a session of its own, the user's code cannot reach root's terminal.
    await promisify(execFile)('setsid', words, {
      cwd: '/',
      env: variables,
      timeout: notifyMsMax,
      killSignal: 'SIGKILL',
    });
  } catch {
    // The service's Limpet may be older than this command. The status shows a notification that has failed.
  }
}
