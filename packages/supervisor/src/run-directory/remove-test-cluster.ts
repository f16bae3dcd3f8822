import { existsSync, rmSync } from 'node:fs';
import { attempt } from '@limpet/core';
import { sendSignal } from '@limpet/system';
import { findOrphans } from './find-orphans.ts';
import { removeRuntimeFiles, runDirectoryAt } from './run-directory.ts';

/** Removes all that the cluster in `runDir` has started to test a version. Processes are left only if its supervisor was killed. */
export function removeTestCluster(runDir: string): void {
  const run = runDirectoryAt(runDirectoryAt(runDir).testCluster);
  if (!existsSync(run.path)) return;
  // Each leads a process group, in which the app may have children.
  for (const { pid } of findOrphans(run).living) sendSignal(-pid, 'SIGKILL');
  attempt(() => {
    removeRuntimeFiles(run);
    rmSync(run.path, { recursive: true, force: true, maxRetries: 2 });
  }, undefined);
}
