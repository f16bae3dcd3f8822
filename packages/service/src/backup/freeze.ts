import { mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { attempt } from '@limpet/core';
import { isInside, walk } from '../files/app-files.ts';
import { readPresent, realOf, statOf } from '../machine/changes.ts';
import { runProgram, serviceError, tryProgram } from '../machine/machine.ts';
import { appFolderOf, listReleases } from '../releases/release-record.ts';
import { isOwnLink, readSharedList } from '../releases/shared-files.ts';

/*
 * Keeps the few files that a push changes as they are now, so that pushes can go on during the upload. All of them are replaced and never
 * edited, so hard links are enough. Call it as the service's user, with the lock of pushes.
 */

const repositoryAttempts = 3;

/** The release that the next start would serve. After a plain rollback, that is not the one to which `current` points. */
export function findLiveRelease(state: string, runDir: string): string {
  const current = realOf(join(state, 'current'));
  const { withdrawn, versions } = attempt(() => JSON.parse(readPresent(join(runDir, 'wishes.json')) ?? ''), {});
  const releases = listReleases(state);
  const live = [withdrawn === current && versions?.[0]?.folder, current].find((one) => releases.includes(one));
  if (live === undefined) throw serviceError(`${join(state, 'current')} leads to no release`);
  return live;
}

/** cp keeps times to the nanosecond, and a push compares them. */
function keep(from: string, to: string): void {
  mkdirSync(dirname(to), { recursive: true });
  if (tryProgram(['cp', '-alT', from, to]).isOk) return;
  rmSync(to, { recursive: true, force: true });
  runProgram(['cp', '-aT', from, to]);
}

/** Returns what the frozen files lack, or null. */
export function freezePushFiles(state: string, runDir: string, live: string, frozen: string): string | null {
  const frozenOf = (path: string): string => join(frozen, relative(state, path));
  symlinkSync(live, join(frozen, 'current'));
  for (const path of [join(state, 'shared.txt'), join(runDir, 'wishes.json')])
    if (isInside(path, state) && statOf(path) !== undefined) keep(path, frozenOf(path));

  // A link to a shared file may lead through other releases, and the app may have saved that file by a rename in any of them.
  const app = appFolderOf(live);
  const paths = new Set(readSharedList(state).map(({ path }) => path));
  walk(app, (path, _, isLink) => {
    if (isLink && isOwnLink(state, join(app, path))) paths.add(path);
    return true;
  });
  for (const path of paths) {
    const [own, real] = [join(app, path), realOf(join(app, path))];
    if (real !== null && isInside(real, join(state, 'releases'))) {
      if (statOf(real)?.isFile()) keep(real, frozenOf(own));
    } else if (isOwnLink(state, own)) {
      mkdirSync(dirname(frozenOf(own)), { recursive: true });
      symlinkSync(join(state, 'shared', path), frozenOf(own));
    }
  }
  return freezeRepository(join(state, 'repo.git'), join(frozen, 'repo.git'));
}

/** git receives objects and packs them without the lock of pushes, so a copy can miss some. */
function freezeRepository(repository: string, copy: string): string | null {
  const unfinished = ['-name', '*.lock', '-o', '-name', 'tmp_objdir-*', '-o', '-type', 's'];
  for (let round = 1; ; round++) {
    try {
      rmSync(copy, { recursive: true, force: true });
      keep(repository, copy);
      runProgram(['find', copy, '(', ...unfinished, ')', '-prune', '-exec', 'rm', '-r', '{}', '+']);
      runProgram(['git', `--git-dir=${copy}`, 'rev-list', '--objects', '--all', '--quiet']);
      return null;
    } catch {
      if (round === repositoryAttempts) return `the copy of ${repository} is not whole: check it with git fsck`;
    }
  }
}
