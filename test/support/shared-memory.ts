import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isInMemory } from '../../packages/supervisor/src/session-log/log-location.ts';

const sharedMemory = '/dev/shm';

/** The log folders in shared memory of the run directories under `folder`. */
export function logsInSharedMemory(folder: string): readonly string[] {
  const names = existsSync(sharedMemory) ? readdirSync(sharedMemory) : [];
  const paths = names.filter((name) => name.startsWith('limpet-log-')).map((name) => join(sharedMemory, name));
  return paths.filter((path) => {
    try {
      return `${JSON.parse(readFileSync(join(path, 'owner.json'), 'utf8')).runDir}/`.startsWith(`${folder}/`);
    } catch {
      // Another test's cluster is making or deleting it.
      return false;
    }
  });
}

/** What a stop says of the sessions. Some systems have their temporary folders in memory. */
export const savedWordFor = (runDir: string): string => (isInMemory(runDir) ? 'kept only in memory' : 'saved');
