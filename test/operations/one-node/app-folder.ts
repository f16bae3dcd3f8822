import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../repository/tree.ts';
import {
  type SpawnedCluster,
  type SpawnedClusterOptions,
  startCluster,
  temporaryFolder,
} from '../../support/cluster.ts';
import { type CommandResult, runLimpet } from '../../support/command.ts';
import { hangMs } from '../../support/wait-until.ts';

/** A project whose `app.cjs` has this text, and finds the repository's packages. */
export function folderWith(app: string): string {
  const folder = temporaryFolder();
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  writeFileSync(join(folder, 'package.json'), '{}');
  writeFileSync(join(folder, 'app.cjs'), app);
  return folder;
}

/** Starts the project's app without `--nodes`. */
export const startByDefault = (folder: string, options: SpawnedClusterOptions = {}): Promise<SpawnedCluster> =>
  startCluster({
    ...options,
    app: 'app.cjs',
    folder,
    nodes: 'default',
  });

export const command = ({ folder }: SpawnedCluster, ...words: string[]): Promise<CommandResult> =>
  runLimpet(words, { folder, timeoutMs: 3 * hangMs });
