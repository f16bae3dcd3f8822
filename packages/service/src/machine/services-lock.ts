import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { serviceError, systemPath } from './machine.ts';

type Say = (line: string) => void;

/** Only root can open the file, so no app can hold it. The lock ends with the returned function, or with this process. */
function lockFile(file: string, onWait: () => void): () => void {
  const fd = openSync(file, 'a', 0o600);
  // The lock belongs to the open file, and so outlasts flock.
  const lock = (...flags: readonly string[]): boolean =>
    spawnSync('flock', [...flags, '3'], { env: { PATH: systemPath }, stdio: ['ignore', 'ignore', 'inherit', fd] })
      .status === 0;
  if (!lock('--nonblock')) {
    onWait();
    if (!lock()) throw serviceError(`flock cannot lock ${file}: install util-linux`);
  }
  return () => closeSync(fd);
}

/** Waits until no other command changes root's records or the front. */
export const lockServices = (say: Say): (() => void) =>
  lockFile('/run/limpet-services.lock', () => say('waiting for another limpet service command to finish'));

/** Waits until no other backup of this server runs. */
export const lockBackups = (say: Say): (() => void) =>
  lockFile('/run/limpet-backup.lock', () => say('waiting for another backup to finish'));
