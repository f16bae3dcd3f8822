import { mkdirSync, readdirSync, readlinkSync, realpathSync, renameSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { printable } from '@limpet/core';
import { isInside, withSqliteParts } from '../files/app-files.ts';
import { type Changes, draftOf, statOf } from '../machine/changes.ts';
import { runProgram, tryProgram } from '../machine/machine.ts';
import type { OwnFiles } from '../permissions/own-files.ts';
import { receiveSettings } from '../push/repository.ts';
import { repositoryOf, stateFolderOf } from '../records/installed-services.ts';
import { findProjectTop } from '../releases/app-dir.ts';
import { copyNextCaches } from '../releases/next-builds.ts';
import { besideRelease, firstRelease, listFiles, recordAppDir, recordMade } from '../releases/release-record.ts';
import type { ServicePlan } from '../systemd/service-files.ts';
import { limited } from './ask-limpet.ts';

/** Makes the repository, and a first release from the app's folder. Call it as the service's user. */
export function prepareReleases(plan: ServicePlan, own: OwnFiles, changes: Changes): void {
  const { name, folder, runDir, appDir = '' } = plan;
  const state = stateFolderOf(name);
  const remove = (path: string): void => rmSync(path, { recursive: true, force: true });
  if (statOf(repositoryOf(name)) === undefined)
    changes.replace(repositoryOf(name), (draft) =>
      runProgram(['git', '-c', 'init.defaultBranch=main', 'init', '--bare', draft]),
    );
  for (const setting of receiveSettings)
    tryProgram(['git', `--git-dir=${repositoryOf(name)}`, 'config', setting, 'true'], limited);
  const [current, first] = [join(state, 'current'), join(state, 'releases', firstRelease)];
  // A killed install may have left the link without its release.
  if (statOf(current)?.isSymbolicLink() && readlinkSync(current) === first && statOf(first) === undefined)
    remove(current);
  if (statOf(current) !== undefined) return;
  const [source, draft] = [realpathSync(folder), draftOf(join(state, firstRelease))];
  const shared = own.shared.flatMap(({ path }) => withSqliteParts(path));
  for (const path of [first, besideRelease('made', first)]) changes.makeFolder(dirname(path));
  // Without the link, a release of this name may be all that is left of the app's files.
  if (statOf(first) !== undefined) changes.move(first, `${first}-${Date.now()}`);
  changes.onUndo(() =>
    [current, first, draft, besideRelease('made', first), besideRelease('app-dir', first)].forEach(remove),
  );
  remove(draft);
  // The app needs the packages of its workspace, and may serve the build of a folder beside its own.
  const top = findProjectTop(plan);
  const place = relative(top, source);
  const skipped = ['.git', '.limpet', ...shared, ...own.closed].map((path) => join(place, path));
  const target = place === '' ? join(draft, appDir) : draft;
  mkdirSync(dirname(target), { recursive: true });
  copyWithout([...skipped, ...listOthersFiles(top, place, changes)], top, target);
  copyNextCaches(runDir, source, join(draft, appDir));
  recordAppDir(first, appDir);
  recordMade(first, listFiles(draft));
  symlinkSync(first, current);
  renameSync(draft, first);
  changes.say(`made ${repositoryOf(name)}, and copied ${place === '' ? folder : top} to the first release`);
}

/** What a checkout has outside the app's folder, and a push will not bring: the secrets and the data of other apps. */
function listOthersFiles(top: string, place: string, changes: Changes): readonly string[] {
  if (place === '') return [];
  const names = ['.git', '.limpet', '.env*', '*.env'].flatMap((name) => ['-o', '-name', name]);
  const closed = ['!', '-type', 'l', '(', '!', '-readable', '-o', '-type', 'd', '!', '-executable', ')'];
  const search = ['-samefile', join(top, place), '-prune', '-o', '(', ...closed, ...names, ')', '-prune'];
  const paths = runProgram(['find', top, ...search, '-printf', '%P\\0'])
    .split('\0')
    .filter(Boolean);
  for (const path of paths.filter(
    (one) => basename(one) === '.env' && isInside(join(top, place), dirname(join(top, one))),
  ))
    changes.say(
      `warning: releases do not share ${printable(join(top, path))}, which is outside the app's folder. If the app needs that file, pass its whole path to --env-file`,
    );
  return paths;
}

/** Copies `folder` of `source` to the same place in `target`, except the `skipped` paths. */
function copyWithout(skipped: readonly string[], source: string, target: string, folder = '.'): void {
  mkdirSync(join(target, folder), statSync(join(source, folder)).mode | 0o700);
  const whole: string[] = [];
  for (const entry of readdirSync(join(source, folder), { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (skipped.includes(path)) continue;
    if (entry.isDirectory() && skipped.some((one) => isInside(one, path))) copyWithout(skipped, source, target, path);
    else whole.push(`${join(source, path)}\0`);
  }
  runProgram(['xargs', '-0r', 'cp', '-RP', '--preserve=mode', '-t', join(target, folder)], { input: whole.join('') });
}
