import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { printable } from '@limpet/core';
import { listCacheFolders } from '@limpet/worker/next-cache';
import { isInside, outermost, pathBelow, walk, withSqliteParts } from '../files/app-files.ts';
import { dataFolderPattern, isDatabaseFile, isUploadFolder } from '../files/file-kinds.ts';
import { isNextOutput, pathInNextBuild } from '../files/next-output.ts';
import { type Changes, finishReplace, realOf, statOf } from '../machine/changes.ts';
import { runProgram } from '../machine/machine.ts';
import { isOwnLink, type SharedPath, type SharedPlaces } from './shared-files.ts';

/* Gives each release a build of Next.js of its own. Call all of it as the service's user. */

/** The pages that the app has revalidated so far would otherwise go back to those of the build. */
export function copyNextCaches(runDir: string, folder: string, release: string): void {
  for (const { path, build } of listCacheFolders(runDir)) {
    const inside = build && pathBelow(folder, build);
    const parts = ['server', 'cache'].map((name) => join(path, name)).filter(existsSync);
    if (inside && parts.length > 0 && statOf(join(release, inside))?.isDirectory())
      runProgram(['cp', '-R', '--preserve=timestamps', '-t', join(release, inside), ...parts]);
  }
}

/** Those of the shared paths that Next.js makes, each with the uploads and databases that the app keeps in it. */
export const findSharedNextOutput = (
  places: SharedPlaces,
  shared: readonly Pick<SharedPath, 'path'>[],
): ReadonlyMap<string, readonly string[]> =>
  new Map(
    shared
      .filter(({ path }) => isNextOutput(places.current, path))
      .map(({ path }) => [path, findDataInBuild(places, path)]),
  );

function findDataInBuild({ state, current }: SharedPlaces, path: string): readonly string[] {
  const home = realOf(join(state, 'shared', path));
  const data: string[] = [];
  if (home === null) return data;
  walk(home, (below, isFolder) => {
    const [whole, own] = [join(home, below), join(path, below)];
    if (basename(below) === 'node_modules') return false;
    const isData = isFolder ? isUploadFolder(whole) || dataFolderPattern.test(basename(below)) : isDatabaseFile(whole);
    if (!isData || isNextOutput(current, own)) return true;
    data.push(own);
    return false;
  });
  return outermost(data);
}

/** Copies the folder or file `from` to `to`, except the paths in `skipped`. */
function copyWithout(from: string, to: string, skipped: readonly string[]): void {
  if (skipped.includes(from)) return;
  if (!skipped.some((one) => isInside(one, from))) return void runProgram(['cp', '-aT', from, to]);
  mkdirSync(to);
  for (const name of readdirSync(from)) copyWithout(join(from, name), join(to, name), skipped);
}

/**
 * Replaces each release's symlink at `path` with a copy, and leaves the shared folder as it is. `data` stays shared. The service must not
 * run meanwhile.
 */
export function unshareNextOutput(places: SharedPlaces, path: string, data: readonly string[], changes: Changes): void {
  const { state, releases, current } = places;
  const home = join(state, 'shared', path);
  for (const release of releases) finishReplace(join(release, path));
  const linked = releases.filter((release) => isOwnLink(state, join(release, path)));
  // Nothing tells which release has rendered a cached page, and Next.js fills these folders again.
  const inside = pathInNextBuild(current, path) ?? '';
  const caches = linked.length > 1 ? ['cache', 'server/route-cache'] : [];
  const sources = linked.map((release) => realOf(join(release, path)));
  for (const [at, release] of linked.entries()) {
    const [own, source = null] = [join(release, path), sources[at]];
    if (source === null || caches.some((cache) => isInside(inside, cache))) {
      changes.remove(own);
      changes.onUndo(() => rmSync(own, { recursive: true, force: true }));
      continue;
    }
    const skipped = [
      ...data.flatMap((one) => pathBelow(path, one) ?? []),
      ...caches.flatMap((cache) => pathBelow(inside || '.', cache) ?? []),
    ].flatMap((one) => withSqliteParts(one).map((part) => join(source, part)));
    changes.replace(own, (copy) => copyWithout(source, copy, skipped));
  }
  const stays = statOf(home) === undefined ? '' : ` The old copy stays in ${home}`;
  const shared = data.length === 0 ? '' : `, and has the shared ${data.join(', ')}`;
  changes.say(
    printable(`each release now has its own ${path}, because Next.js makes it for one build.${stays}${shared}`),
  );
}
