import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { type SpawnedClusterOptions, startCluster, temporaryFolder } from '../../support/cluster.ts';

export const signOutApp = fileURLToPath(new URL('../../apps/cases/sign-out-app.mjs', import.meta.url));

/** A cluster whose session log is on a file system of 8 MB. `fill` fills that to the last block, as another program would. */
export async function startOnSmallDisk(options: SpawnedClusterOptions = {}) {
  const disk = join(temporaryFolder(), 'disk');
  mkdirSync(disk);
  // A mount that only the processes of this cluster see.
  const script = 'mount -t tmpfs -o size=8m,mode=700 none "$0" && exec "$@"';
  const through = (command: readonly string[]) => ['unshare', '-Urm', 'sh', '-c', script, disk, ...command];
  const cluster = await startCluster({ nodes: 2, through, flags: ['--session-log', disk], ...options });
  const filler = `/proc/${cluster.supervisor.pid}/root${disk}/filler`;
  return { cluster, fill: () => expect(() => writeFileSync(filler, Buffer.alloc(8 * 1024 ** 2))).toThrow('ENOSPC') };
}
