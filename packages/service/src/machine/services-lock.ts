import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { serviceError, systemPath } from './machine.ts';

/** Only root can open it, so no app can hold it. */
const lockFile = '/run/limpet-services.lock';

/** Waits until no other command changes root's records or the front. The lock ends with the returned function, or with this process. */
export function lockServices(say: (line: string) => void): () => void {
  const fd = openSync(lockFile, 'a', 0o600);
  // The lock belongs to the open file, and so outlasts flock.
  const lock = (...flags: readonly string[]): boolean =>
    spawnSync('flock', [...flags, '3'], { env: { PATH: systemPath }, stdio: ['ignore', 'ignore', 'inherit', fd] })
      .status === 0;
  if (!lock('--nonblock')) {
    say('waiting for another limpet service command to finish');
    if (!lock()) throw serviceError(`flock cannot lock ${lockFile}: install util-linux`);
  }
  return () => closeSync(fd);
}
