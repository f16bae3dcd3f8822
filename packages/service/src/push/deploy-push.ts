import { mkdirSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseStaticFolder } from '@limpet/config';
import { attempt, messageOf } from '@limpet/core';
import { findDatabaseOrUploads } from '../files/file-kinds.ts';
import { realOf, statOf } from '../machine/changes.ts';
import {
  appFolderOf,
  isInUse,
  isLinkToShared,
  listAppPaths,
  listFiles,
  readRecord,
  recordAppDir,
  recordMade,
  recordNamed,
} from '../releases/release-record.ts';
import { sharedListOf } from '../releases/shared-files.ts';
import { type BuildRequest, buildRelease } from './build.ts';
import { checkOut, suggestAppDir } from './check-out.ts';
import { formatNames, type ReleaseChange } from './data-check.ts';
import { groupFiles } from './find-data.ts';
import { migrate } from './migration.ts';
import { finishEarlierPush, PendingPush } from './pending-push.ts';
import { namesNoApp, readDeployWords, warnOfIgnoredApp } from './release-app.ts';
import type { SharedLinks } from './shared-links.ts';
import type { DeployRelease, PushSite } from './site.ts';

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
  /** False after `git push -o no-check`. */
  readonly checksHomePage: boolean;
  readonly deploy: DeployRelease;
}

/** A push whose commit is unpacked. */
interface UnpackedPush extends Push {
  readonly release: string;
  readonly pending: PendingPush;
  readonly links: SharedLinks;
}

/** Returns whether the push may go on. If it may not, the step has said why. */
type Step = (push: UnpackedPush) => boolean | Promise<boolean>;

/** These come before the commit point, so they leave `current` and the files of other releases as they are. */
const steps: readonly Step[] = [
  linkShared,
  // A build may migrate a shared database, so this check comes first.
  ({ pending, pushWords }) => !pending.check.refusesPush('before the build', pushWords),
  build,
  keepBuild,
  linkShared,
  recordBuild,
  checkStart,
  checkHomePage,
  checkData,
  runMigration,
  runTest,
];

const pollMs = 200;

/** Builds a release from the commit, and deploys it unless that would lose data. Returns whether it is now the current release. */
export async function deployPush(push: Push): Promise<boolean> {
  const { site, commit, app, left, say } = push;
  const earlier = PendingPush.find(push);
  const status = earlier?.hasReachedDeploy
    ? await site.waitForDeploy(site.current, 'An interrupted push is still being deployed. This one waits for it.')
    : realOf(site.current) === null
      ? null
      : await site.askStatus();
  if (earlier?.isCommitted === false) earlier.discard();
  else if (finishEarlierPush(push, status) === commit) return true;

  // The link does not name the release that has the users while a release waits for the next start, or after a plain rollback.
  const replaced = site.releaseOf(status) ?? realOf(site.current);
  const release = await nameRelease(push);
  const pending = new PendingPush(push, { commit, app, left, release, replaced });
  let links: SharedLinks | undefined;
  let verdict: Awaited<ReturnType<typeof site.switchTo>> = 'rejected';
  try {
    pending.begin();
    mkdirSync(release, { recursive: true });
    recordAppDir(release, site.appDir);
    if (!(await checkOut(push, release))) return false;
    links = pending.openLinks(listFiles(release));
    const unpacked = { ...push, release, pending, links };
    for (const step of steps) if (!(await step(unpacked))) return false;
    verdict = await switchOver(unpacked);
  } catch (error) {
    if (!pending.isCommitted) throw error;
    say(`warning: the release is deployed, but a later step has failed: ${messageOf(error)}`);
  } finally {
    if (pending.isCommitted) pending.finish(verdict === 'serves', links);
    // A supervisor that takes over goes on with the deploy.
    else if (verdict === 'unknown' && isInUse(release))
      say('The cluster does not answer, and may still finish the deploy. When it runs again, repeat this push.');
    else {
      if (pending.hasReachedDeploy) say(`Nothing was deployed: the cluster has not accepted ${basename(release)}.`);
      pending.discard();
    }
  }
  return pending.isCommitted;
}

async function nameRelease({ site, repository, commit }: Push): Promise<string> {
  for (;;) {
    const time = new Date()
      .toISOString()
      .replace(/[-:]|\..*/g, '')
      .replace('T', '-');
    const release = join(site.folder, 'releases', `${time}-${repository.run('rev-parse', '--short', commit)}`);
    if (statOf(release) === undefined) return release;
    await sleep(pollMs);
  }
}

function refuse({ say }: Push, why: string): false {
  say(`Nothing was deployed: ${why.replace(/\.$/, '')}.`);
  return false;
}

/** It runs again after the build, which may have deleted or replaced a link. */
function linkShared({ links }: UnpackedPush): boolean {
  links.link();
  return true;
}

async function build(push: UnpackedPush): Promise<boolean> {
  const { repository, commit, release } = push;
  const failure = await buildRelease(push, release, repository.listFiles(commit));
  return failure === null || refuse(push, failure);
}

function keepBuild(push: UnpackedPush): boolean {
  const problem = push.links.findDiscardedBuild();
  return problem === null || refuse(push, problem);
}

function recordBuild({ release }: UnpackedPush): boolean {
  recordMade(release);
  return true;
}

/** A deploy reads less of a release than the next start does. */
async function checkStart(push: UnpackedPush): Promise<boolean> {
  const { site, release, appWords, say } = push;
  const refuseStart = (why: string): false => {
    refuse(push, why);
    suggestAppDir(push, release);
    return false;
  };
  if (statOf(site.limpetIn(release).file) === undefined) {
    const otherWay =
      site.service === undefined
        ? ''
        : ` To use the machine's Limpet instead, run npm uninstall limpet in ${site.service.folder}, and then limpet service install.`;
    return refuseStart(`the release has no Limpet. Add it to the dependencies in package.json.${otherWay}`);
  }
  const ignoredApp = await warnOfIgnoredApp(appWords, release, site);
  if (ignoredApp !== null) say(ignoredApp);
  const start = site.checkStart(release);
  if (start === 'warns') return refuse(push, 'the _headers file has the problems above. Fix them, and push again');
  if (start === 'fails')
    return refuseStart(
      'Limpet could not start in this release. Push what it lacks, or name that with limpet service install --shared <path>',
    );
  if (!site.hasOnlyFiles && (await readDeployWords(appWords, release, site.service)) === null)
    return refuse(push, `the release ${namesNoApp}`);
  return true;
}

/** A site generator that lacks its theme may write no page, and still exit with 0. The supervisor checks the home page of an app. */
function checkHomePage(push: UnpackedPush): boolean {
  const { site, release, checksHomePage } = push;
  if (!checksHomePage || !site.hasOnlyFiles || findHomePage(site, release) !== null) return true;
  const live = findHomePage(site, site.current);
  return (
    live === null ||
    refuse(
      push,
      `the release has no home page, whereas the live site has ${live}. Check the output of the build. To deploy it anyway, push with git push -o no-check`,
    )
  );
}

/** The file that the release has for `/`, unless that is empty. */
function findHomePage(site: PushSite, release: string): string | null {
  const settings = site.readSettings(release);
  const names = settings?.spa ? ['index.html', '200.html'] : ['index.html'];
  const folders = (settings?.static ?? []).map(parseStaticFolder).filter(({ prefix }) => prefix === '');
  const files = folders.flatMap(({ folder }) => names.map((name) => join(folder, name)));
  return files.find((file) => attempt(() => statSync(file).isFile() && statSync(file).size > 0, false)) ?? null;
}

/** The app goes on writing during the build and the test. */
function checkData({ pending, pushWords }: UnpackedPush): boolean {
  return !pending.check.refusesPush('after the build', pushWords);
}

async function runMigration(push: UnpackedPush): Promise<boolean> {
  const { site, release, migration, say } = push;
  if (migration === undefined) return true;
  const shared = listAppPaths(release).filter((path) => isLinkToShared(release, path));
  if (!(await migrate(site, release, migration, say))) return false;
  // Such a copy lacks what users write meanwhile, and the shared file lacks the migration.
  const replaced = shared.filter((path) => statOf(join(appFolderOf(release), path)) && !isLinkToShared(release, path));
  if (replaced.length > 0)
    return refuse(
      push,
      `the migration has put its own copy in place of the shared ${formatNames(replaced)}. Let it change the file that the symlink points to, or keep the file in a shared folder`,
    );
  nameWritten(push, 'migration');
  return true;
}

async function runTest(push: UnpackedPush): Promise<boolean> {
  if (push.test === undefined) return true;
  // If the tested app has saved a shared file by rename, its copy lacks what users have written since.
  if (!(await push.test(push.release)) || !linkShared(push)) return false;
  nameWritten(push, 'test');
  return checkData(push);
}

/** Otherwise a test's own reports, or a migration's dump of the schema, would stop each next push. */
function nameWritten({ release, say }: UnpackedPush, step: 'migration' | 'test'): void {
  const records = [readRecord('made', release), readRecord('named', release)];
  const folder = appFolderOf(release);
  const written = listAppPaths(release).filter(
    (path) =>
      !records.some((one) => one?.isUnchanged(path)) &&
      !isLinkToShared(release, path) &&
      findDatabaseOrUploads(folder, path) === null,
  );
  if (written.length === 0) return;
  recordNamed(release, written);
  const names = formatNames(groupFiles(folder, written, []).names);
  say(`These files were written during the ${step}. Unless they change, the next push leaves them behind: ${names}`);
}

/** The commit point is in here: `current` moves to the release. */
async function switchOver({ site, release, pending, links, appWords, deployFlags, deploy, say }: UnpackedPush) {
  for (const path of links.unused)
    say(
      `The pushed ${path} is not used, because the releases share ${join(site.folder, 'shared', path)}. To use it, replace that file, or delete its line in ${sharedListOf(site.folder)}.`,
    );
  const words = (await readDeployWords(appWords, release, site.service)) ?? [];
  pending.beginDeploy();
  return await site.switchTo(release, () => ['deploy', ...deployFlags, ...words], deploy);
}
