import { existsSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { loadSettings } from '@limpet/config';
import { clientOptions, type Invocation } from './command.ts';

export interface RunDirAbove {
  readonly runDir: string;
  readonly isRunning: boolean;
}

/**
 * Finds the cluster of a parent folder, as git finds its repository. Null if the command names its cluster, if the working directory has a
 * run directory or a configuration file itself, or if no parent has one.
 */
export async function findRunDirAbove(call: Invocation): Promise<RunDirAbove | null> {
  if (call.flags.has('--run-dir')) return null;
  for (let folder = call.folder; ; folder = dirname(folder)) {
    const {
      settings: { runDir },
      origins,
      file,
    } = await loadSettings({ ...call, problems: [], folder }, clientOptions);
    if (origins.runDir !== 'default' || file !== null || existsSync(runDir))
      return folder === call.folder ? null : { runDir, isRunning: existsSync(join(runDir, 'cluster.json')) };
    if (dirname(folder) === folder || !isOwnFolder(dirname(folder))) return null;
  }
}

/** A configuration file may be code, so the search ends at a folder in which somebody else could have put one, such as /tmp. */
function isOwnFolder(folder: string): boolean {
  const found = statSync(folder, { throwIfNoEntry: false });
  return found !== undefined && found.uid === process.getuid?.() && (found.mode & 0o002) === 0;
}
