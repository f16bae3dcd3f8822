import { mkdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { printable } from '@limpet/core';
import { isInside } from '../files/app-files.ts';
import { type Changes, draftOf, pointLink, realOf, statOf } from '../machine/changes.ts';
import { type Account, asUser, runProgram, serviceError } from '../machine/machine.ts';
import { realStateOf } from '../records/installed-services.ts';
import {
  appDirOf,
  appFolderOf,
  commitOf,
  copyRecords,
  firstRelease,
  pendingFolderOf,
  pruneRelease,
  recordAppDir,
  siteOf,
} from '../releases/release-record.ts';
import { readSharedList } from '../releases/shared-files.ts';
import type { InstallContext } from './install-context.ts';
import { forgetDeploy } from './start-service.ts';

/** The unit names the app's folder in `current`. So after a change of `--app-dir`, the live release must have the app at the new place. */
export function moveApp({ plan, installed, units, changes }: InstallContext, account: Account): void {
  const [state, appDir] = [realStateOf(plan.name), plan.appDir ?? ''];
  const live = asUser(account, () => realOf(join(state, 'current')));
  if (!plan.hasReleases || live === null || asUser(account, () => appDirOf(live)) === appDir) return;
  if (statOf(pendingFolderOf(state)) !== undefined)
    throw serviceError('--app-dir cannot change during a push: wait for it, or repeat a push that was interrupted');
  units.pause();
  asUser(account, () => {
    forgetDeploy(plan, changes);
    // A copy of the app's own folder has no other app, whatever its subfolders are called.
    const hasRepository = commitOf(live) !== undefined || installed?.folder !== plan.folder;
    const hasApp = appDir !== '' && hasRepository && statOf(join(live, appDir))?.isDirectory();
    if (hasApp) useOtherFolder(live, appDir, changes);
    else copyApp(live, appDir, changes);
  });
}

function useOtherFolder(live: string, appDir: string, changes: Changes): void {
  const [before, from, to] = [appDirOf(live), appFolderOf(live), join(live, appDir)];
  const shared = readSharedList(siteOf(live)).map(({ path }) => path);
  const inner = shared.find((path) => isInside(path, relative(from, to)));
  if (inner !== undefined)
    throw serviceError(
      printable(
        `the releases share ${inner}, which the app would no longer find, because shared paths are relative to its folder. Leave --app-dir as it is, or install the app under another --name`,
      ),
    );
  // A file that the app saves by rename has its newest content there.
  for (const path of shared.filter((one) => statOf(join(from, one)) && !statOf(join(to, one)))) {
    changes.makeFolder(dirname(join(to, path)));
    changes.move(join(from, path), join(to, path));
  }
  recordAppDir(live, appDir);
  changes.onUndo(() => recordAppDir(live, before));
}

function copyApp(live: string, appDir: string, changes: Changes): void {
  const state = siteOf(live);
  const [copy, draft] = [join(state, 'releases', `${firstRelease}-${Date.now()}`), draftOf(join(state, firstRelease))];
  const removeDraft = (): void => rmSync(draft, { recursive: true, force: true });
  removeDraft();
  changes.onUndo(removeDraft);
  mkdirSync(dirname(join(draft, appDir)), { recursive: true });
  runProgram(['cp', '-aT', appFolderOf(live), join(draft, appDir)]);
  recordAppDir(copy, appDir);
  copyRecords(live, copy);
  renameSync(draft, copy);
  changes.onUndo(() => {
    pointLink(join(state, 'current'), live);
    pruneRelease(copy);
  });
  pointLink(join(state, 'current'), copy);
  changes.say(`copied the live app to ${join(copy, appDir)}, where it runs until the next push`);
}
