import { mkdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '@limpet/core';
import { realOf, statOf } from '../changes.ts';
import { findDatabaseOrUploads } from '../file-kinds.ts';
import { findNamedPaths } from '../own-files.ts';
import { sharedListOf } from '../shared-files.ts';
import { type BuildRequest, buildRelease } from './build.ts';
import { DataCheck, formatNames, type ReleaseChange } from './data-check.ts';
import { groupFiles } from './find-data.ts';
import { Handover } from './handover.ts';
import { hasMigrated, migrate, staysMigrated } from './migration.ts';
import { namesNoApp, readDeployWords, warnOfIgnoredApp } from './release-app.ts';
import {
  forgetRelease,
  isInUse,
  isLinkToShared,
  listFiles,
  listReleases,
  pruneRelease,
  readRecord,
  recordMade,
  recordNamed,
} from './release-record.ts';
import { SharedLinks } from './shared-links.ts';

interface Push extends ReleaseChange, BuildRequest {
  readonly commit: string;
  /** What follows `git push` and its options, to push this commit again. */
  readonly pushWords: readonly string[];
  /** The app and its arguments, as the hook names them for `limpet deploy`. */
  readonly appWords: readonly string[];
  readonly deployFlags: readonly string[];
  /** The owner's line that migrates the database. */
  readonly migration: string | undefined;
  /** Runs the owner's test, and resolves with whether the release may be deployed. */
  readonly test: ((release: string) => Promise<boolean>) | undefined;
}

const releasesKept = 10;
const pollMs = 200;

/** Builds a release from the commit, and deploys it unless that would lose data. Returns whether it is now the current release. */
export async function deployPush(push: Push): Promise<boolean> {
  const { site, say } = push;
  // The release to which `current` points, and the one that has the users. They differ while a release waits for the next start, and after
  // a rollback that has left the link.
  const linked = realOf(site.current);
  const serving = linked && (site.releaseOf(await site.askStatus()) ?? linked);
  const release = await makeReleaseFolder(push);
  const [check, handover] = [new DataCheck(push, release, serving), new Handover(release, serving)];
  const links = await buildAndTest(push, release, check, handover);
  if (links === null) return false;
  for (const path of links.unused)
    say(
      `The pushed ${path} is not used, because the releases share ${join(site.folder, 'shared', path)}. To use it, replace that file, or delete its line in ${sharedListOf(site.folder)}.`,
    );

  const appWords = (await readDeployWords(push.appWords, release, site.service)) ?? [];
  const verdict = await site.switchTo(release, () => ['deploy', ...push.deployFlags, ...appWords], say);
  if (verdict === 'rejected' || verdict === 'unknown') {
    if (hasMigrated(release)) say(staysMigrated);
    if (linked === null) return false;
    site.point('current', linked);
    links.undo();
    say(`Nothing was deployed: current points to ${basename(linked)} again.`);
    const hasData = check.reportWithdrawn(serving ?? linked);
    // Without an answer, a cluster may be starting from the release just now.
    if (verdict === 'rejected' && !hasData && !isInUse(release)) prune(push, release);
    return false;
  }
  // A cluster that could not take the release goes on writing in the old one.
  const isOldServing = verdict === 'installed' && listReleases(site.folder).some(isInUse);
  if (!isOldServing) handover.complete();
  links.commit();
  if (serving !== null) site.point('previous', serving);
  const withData = check.reportDeployed();
  if (!isOldServing) pruneOld(push, withData);
  return true;
}

/** Returns the release's links to shared files if it may be deployed. Otherwise removes the release, and returns null. */
async function buildAndTest(
  push: Push,
  release: string,
  check: DataCheck,
  handover: Handover,
): Promise<SharedLinks | null> {
  const { site, repository, commit } = push;
  let links: SharedLinks | undefined;
  let [isBuilt, isReady] = [false, false];
  try {
    repository.extract(commit, release);
    const namedPaths = site.service === undefined ? null : findNamedPaths(site.service);
    links = new SharedLinks(release, repository, namedPaths, handover);
    isBuilt = await prepareRelease(push, release, links, check);
    isReady = isBuilt && (await migrateAndTest(push, release, links, check));
    return isReady ? links : null;
  } finally {
    if (!isReady) {
      if (hasMigrated(release)) push.say(staysMigrated);
      links?.undo();
      // The owner may want the report of a failed test.
      if (isBuilt) prune(push, release);
      else rmSync(release, { recursive: true, force: true });
      forgetRelease(release);
    }
  }
}

async function makeReleaseFolder({ site, repository, commit }: Push): Promise<string> {
  for (;;) {
    const time = new Date()
      .toISOString()
      .replace(/[-:]|\..*/g, '')
      .replace('T', '-');
    const release = join(site.folder, 'releases', `${time}-${repository.run('rev-parse', '--short', commit)}`);
    if (mkdirSync(release, { recursive: true }) !== undefined) return release;
    await sleep(pollMs);
  }
}

/** A push does not bring the content of submodules and of Git LFS. */
function reportMissing({ repository, commit, say }: Push, release: string): void {
  const { submodules, largeFiles } = repository.listReferences(commit);
  const [empty = [], pointers = []] = [submodules, largeFiles].map((paths) =>
    paths.filter((path) => !isLinkToShared(release, path)),
  );
  const remedy = 'Unless the build fetches them, commit them as ordinary files.';
  if (empty.length > 0)
    say(
      `warning: these submodules are empty, because a push does not include their files: ${formatNames(empty)}. ${remedy}`,
    );
  if (pointers.length > 0)
    say(`warning: a push includes only the Git LFS pointers for these files: ${formatNames(pointers)}. ${remedy}`);
}

/** Returns whether the release is built, can start, and lacks no data. */
async function prepareRelease(push: Push, release: string, links: SharedLinks, check: DataCheck): Promise<boolean> {
  const { site, repository, commit, say } = push;
  links.link();
  // A build may migrate a shared database, so the check comes first.
  if (check.refusesPush('before the build', push.pushWords)) return false;
  reportMissing(push, release);
  const failure = await buildRelease(push, release, repository.listFiles(commit));
  if (failure !== null) {
    say(`Nothing was deployed: ${failure.replace(/\.$/, '')}.`);
    return false;
  }
  links.link();
  recordMade(release);
  if (statOf(site.limpetIn(release).file) === undefined) {
    const otherWay =
      site.service === undefined
        ? ''
        : ` To use the machine's Limpet instead, run npm uninstall limpet in ${site.service.folder}, and then limpet service install.`;
    say(`Nothing was deployed: the release has no Limpet. Add it to the dependencies in package.json.${otherWay}`);
    return false;
  }
  const ignoredApp = await warnOfIgnoredApp(push.appWords, release, site);
  if (ignoredApp !== null) say(ignoredApp);
  if (!site.canStart(release)) {
    say(
      'Nothing was deployed: Limpet could not start in this release. Push what it lacks, or name that with limpet service install --shared <path>.',
    );
    return false;
  }
  if (!site.hasOnlyFiles && (await readDeployWords(push.appWords, release, site.service)) === null) {
    say(`Nothing was deployed: the release ${namesNoApp}.`);
    return false;
  }
  // The app has gone on writing during the build.
  return !check.refusesPush('after the build', push.pushWords);
}

/** Returns whether the release may be deployed after its migration and its test, if it has those. */
async function migrateAndTest(push: Push, release: string, links: SharedLinks, check: DataCheck): Promise<boolean> {
  const { site, migration, test, say } = push;
  if (migration !== undefined) {
    const shared = listFiles(release).filter((path) => isLinkToShared(release, path));
    if (!(await migrate(site, release, migration, say))) return false;
    // Such a copy lacks what users write meanwhile, and the shared file lacks the migration.
    const replaced = shared.filter((path) => statOf(join(release, path)) && !isLinkToShared(release, path));
    if (replaced.length > 0) {
      say(
        `Nothing was deployed: the migration has put its own copy in place of the shared ${formatNames(replaced)}. Let it change the file that the symlink points to, or keep the file in a shared folder.`,
      );
      return false;
    }
    nameWritten(push, release, 'migration');
  }
  if (test === undefined) return true;
  if (!(await test(release))) return false;
  // If the tested app has saved a shared file by rename, its copy lacks what users have written since.
  links.link();
  nameWritten(push, release, 'test');
  return !check.refusesPush('after the build', push.pushWords);
}

/** Otherwise a test's own reports, or a migration's dump of the schema, would stop each next push. */
function nameWritten({ say }: Push, release: string, step: 'migration' | 'test'): void {
  const records = [readRecord('made', release), readRecord('named', release)];
  const written = listFiles(release).filter(
    (path) =>
      !records.some((one) => one?.isUnchanged(path)) &&
      !isLinkToShared(release, path) &&
      findDatabaseOrUploads(release, path) === null,
  );
  if (written.length === 0) return;
  recordNamed(release, written);
  const names = formatNames(groupFiles(release, written, []).names);
  say(`These files were written during the ${step}. Unless they change, the next push leaves them behind: ${names}`);
}

function prune({ say }: Push, release: string): void {
  const left = pruneRelease(release);
  if (left !== null)
    say(
      `The release ${basename(release)} is pruned. No push or build has created these files, so they stay in ${left.folder}: ${formatNames(groupFiles(left.folder, left.files, []).names)}`,
    );
}

function pruneOld(push: Push, withData: readonly string[]): void {
  const { folder } = push.site;
  const kept = [...withData, ...['current', 'previous'].map((name) => realOf(join(folder, name)))];
  for (const old of listReleases(folder).slice(0, -releasesKept)) {
    try {
      if (!kept.includes(old) && !isInUse(old)) prune(push, old);
    } catch (error) {
      // The new release serves, so git must accept the push.
      push.say(`warning: the release ${basename(old)} could not be pruned: ${messageOf(error)}`);
    }
  }
}
