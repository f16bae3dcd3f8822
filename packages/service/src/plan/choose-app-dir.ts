import { existsSync, statSync } from 'node:fs';
import { join, relative } from 'node:path';
import { logicalFolder } from '@limpet/cli-base/app/release-link';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { attempt } from '@limpet/core';
import { askClone } from '../files/app-files.ts';
import { realOf, statOf } from '../machine/changes.ts';
import { accountOf, asUser, isRoot } from '../machine/machine.ts';
import { findTopFolder } from '../permissions/sites-apart.ts';
import { type Service, stateFolderOf } from '../records/installed-services.ts';
import { isAppDir, readAppDir } from '../releases/app-dir.ts';
import { appDirOf } from '../releases/release-record.ts';

/* Where the repository of a service has the app. */

/** Whether `folder` is the top of the repository, and not the app's folder. */
const isAboveApp = (folder: string, appDir: string): boolean =>
  appDir !== '' &&
  statOf(join(folder, appDir))?.isDirectory() === true &&
  (existsSync(join(folder, '.git')) || !folder.endsWith(`/${appDir}`));

/** A command with `--app-dir` at the top of the repository means what it would mean in the app's folder. */
export function enterAppDir(call: Invocation): Invocation {
  const appDir = readAppDir(call) ?? '';
  if (!isAboveApp(call.folder, appDir)) return call;
  const environment = { ...call.environment, PWD: join(logicalFolder(call), appDir) };
  return { ...call, folder: join(call.folder, appDir), environment };
}

/** A service that has releases keeps its place, because its pushes may have only a part of the checkout. Throws LIMPET_USAGE. */
export function chooseAppDir(
  call: Invocation,
  { name, folder, hasReleases }: Pick<Service, 'name' | 'folder' | 'hasReleases'>,
  installed: Service | undefined,
): string {
  const named = readAppDir(call);
  if (named !== undefined && !hasReleases) throw usageError('--app-dir is for the pushes of --git');
  if (named !== undefined && folder === installed?.folder && named !== installed.appDir && isAboveApp(folder, named))
    throw usageError(
      `${name} is installed in ${folder}. To move it to ${named}, run limpet service install in that folder, with --name ${name}, the app's file and --app-dir`,
    );
  if (named !== undefined || !hasReleases) return named ?? '';
  return installed?.hasReleases ? (installed.appDir ?? '') : (readFormerPlace(name) ?? findPlaceInCheckout(folder));
}

/** An uninstall leaves the releases. Null if there are none. */
function readFormerPlace(name: string): string | null {
  const current = join(stateFolderOf(name), 'current');
  const read = (): string | null => (realOf(current) === null ? null : appDirOf(current));
  return attempt(() => asUser(isRoot() ? accountOf(statSync(stateFolderOf(name)).uid) : null, read), null);
}

/** A checkout that tracks nothing in the folder, such as that of a home folder's dotfiles, is not the app's. */
function findPlaceInCheckout(folder: string): string {
  const real = realOf(folder) ?? folder;
  const top = findTopFolder(real);
  const place = relative(top, real);
  return isAppDir(place) && askClone(top, ['ls-files', '-z', '--', place])?.length ? place : '';
}
