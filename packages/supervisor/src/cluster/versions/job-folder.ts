import { statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { AppOptions } from '@limpet/config';
import { attempt } from '@limpet/core';
import type { AppProgram, AppVersion } from '../../base/desired-state.ts';
import { badCommand } from '../../base/events.ts';
import { isOtherFolder } from '../../base/files.ts';
import { commandOf, fileOf, programOf } from '../../settings/releases.ts';
import type { ClusterBasics } from '../context.ts';

/** The folder in which a command of `--as-is` runs, and those that its words name or lead into. */
const foldersOf = (command: string, cwd: string): readonly string[] =>
  ['.', ...command.split(/[\s'"=;&|]+/)].flatMap((word) => {
    const path = resolve(cwd, word);
    return attempt(() => [statSync(path).isDirectory() ? path : dirname(path)], []);
  });

/** Whether the version works in the folder of `limpet start`, as the next one will if it names none. */
function worksInStartFolder(app: AppOptions, version: AppVersion): boolean {
  if (version.program?.cwd === undefined) return true;
  const { cwd: _, ...program } = version.program;
  return attempt(() => !isOtherFolder(programOf(app, version).cwd, programOf(app, { ...version, program }).cwd), false);
}

/**
 * A job's line names its files from the working directory, so it would run other code than the site if a new version is somewhere else and
 * does not say so. Throws LIMPET_BAD_COMMAND then. `isCwdImplied`: the program's `cwd` is only where the owner has typed the command.
 */
export function refuseUnknownJobFolder(
  { options: { app, job }, desired: { main } }: ClusterBasics,
  { file, cwd, command, release }: AppProgram,
  isCwdImplied: boolean,
): void {
  if (app === null || job.length === 0 || (cwd !== undefined && !isCwdImplied)) return;
  if (release !== undefined && release.folder !== main.folder) return;
  const running = fileOf(app, main);
  const known = foldersOf(commandOf(app, main) ?? '', running);
  const started = fileOf(app, { ...main, program: null });
  const isElsewhere =
    command === undefined
      ? ![running, started].map(dirname).includes(dirname(file)) || !worksInStartFolder(app, main)
      : file !== running || foldersOf(command, file).some((folder) => !known.includes(folder));
  if (isElsewhere)
    throw badCommand(
      `the jobs would run in ${cwd ?? app.cwd}, which may not have the code of this version. Pass --cwd with the working directory for this version and its jobs`,
    );
}
