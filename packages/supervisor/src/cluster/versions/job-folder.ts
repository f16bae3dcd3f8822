import { statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { attempt } from '@limpet/core';
import type { AppProgram } from '../../base/desired-state.ts';
import { badCommand } from '../../base/events.ts';
import { commandOf, fileOf } from '../../settings/releases.ts';
import type { ClusterContext } from '../context.ts';

/** The folder in which a command of `--as-is` runs, and those that its words name or lead into. */
const foldersOf = (command: string, cwd: string): readonly string[] =>
  ['.', ...command.split(/[\s'"=;&|]+/)].flatMap((word) => {
    const path = resolve(cwd, word);
    return attempt(() => [statSync(path).isDirectory() ? path : dirname(path)], []);
  });

/**
 * A job's line names its files from the working directory, so it would run other code than the site if a new version is somewhere else and
 * does not say so. Throws LIMPET_BAD_COMMAND then. `isCwdImplied`: the program's `cwd` is only where the owner has typed the command.
 */
export function refuseUnknownJobFolder(
  { options: { app, job }, desired: { main } }: ClusterContext,
  { file, cwd, command, release }: AppProgram,
  isCwdImplied: boolean,
): void {
  if (app === null || job.length === 0 || (cwd !== undefined && !isCwdImplied)) return;
  if (release !== undefined && release.folder !== main.folder) return;
  const running = fileOf(app, main);
  const known = foldersOf(commandOf(app, main) ?? '', running);
  const isElsewhere =
    command === undefined
      ? dirname(file) !== dirname(running) || main.program?.cwd !== undefined
      : file !== running || foldersOf(command, file).some((folder) => !known.includes(folder));
  if (isElsewhere)
    throw badCommand(
      `the jobs would work in ${cwd ?? app.cwd}, which may not have the code of this version. Give --cwd with the folder in which the version and its jobs are to work`,
    );
}
