import { basename, join, relative } from 'node:path';
import { hasOneNode, messageOf } from '@limpet/core';
import type { Status } from '@limpet/supervisor';
import { isInside } from '../files/app-files.ts';
import { realOf } from '../machine/changes.ts';
import { serviceError } from '../machine/machine.ts';
import { ignoreSignals, lockPushes } from '../machine/push-lock.ts';
import { deployArguments } from '../records/installed-services.ts';
import { appDirOf, appFolderOf, commitOf, firstRelease, isInUse, listReleases } from '../releases/release-record.ts';
import { Cutover } from './cutover.ts';
import { DataCheck, formatNames, type ReleaseChange } from './data-check.ts';
import { chooseRelease, describeRelease, listKeptReleases } from './kept-releases.ts';
import { hasMigrated, staysMigrated } from './migration.ts';
import { finishEarlierPush } from './pending-push.ts';
import { namesNoApp, readDeployWords } from './release-app.ts';
import { SharedLinks } from './shared-links.ts';
import type { DeployRelease, PushSite } from './site.ts';

/* The link `previous` stays at the release before the last push. So a second `--previous` has nowhere to go. */

interface RollbackRequest extends Omit<ReleaseChange, 'commit' | 'app'> {
  /** The value of `--to`. Undefined for the release before the last push. */
  readonly to: string | undefined;
}

export interface RestoredRelease {
  readonly release: string;
  /** False if it waits for the next start. */
  readonly isServing: boolean;
  /** False if an earlier rollback has done everything. */
  readonly isChanged: boolean;
}

const quickerWay =
  'This command waits for it to finish. While it is moving users, limpet rollback rolls it back at once.';

/** Where `--previous` leads. After `--to` has gone further back, that is nowhere, because it must not go forwards. */
export function findPrevious({ folder, current }: Pick<PushSite, 'folder' | 'current'>): string | null {
  const [linked, previous] = [realOf(current), realOf(join(folder, 'previous'))];
  if (linked === null || previous === null) return previous;
  // The release of the last push comes after `previous`, unless the clock has jumped back, or a person has named a release.
  const releases = listReleases(folder).filter((one) => commitOf(one) !== undefined || basename(one) === firstRelease);
  const isBehind = releases.slice(0, -1).includes(previous) && releases.includes(linked) && linked < previous;
  return isBehind ? linked : previous;
}

/** Makes an earlier push's release the current one. Throws LIMPET_SERVICE if it cannot, and leaves `current` as it was. */
export async function restoreRelease(request: RollbackRequest, deploy: DeployRelease): Promise<RestoredRelease> {
  const { site, repository, say, to } = request;
  const meant = realOf(site.current);
  process.chdir(repository.folder);
  using _lock = await lockPushes(() => say(`A push or a rollback is under way. ${quickerWay}`));
  // A deploy that is no push, or whose push was killed, does not hold the lock.
  const status = await site.waitForDeploy(findPrevious(site) ?? site.current, `A deploy is under way. ${quickerWay}`);
  if (status === 'unknown') throw refusal('limpet status gets no answer from the cluster');
  finishEarlierPush(request, status);
  const current = realOf(site.current);
  const target = to === undefined ? findPrevious(site) : findNamed(request, to, site.releaseOf(status) ?? current);
  if (current === null || target === null)
    throw refusal(`${site.folder} has no previous release. Push the commit that you want to serve`);
  // The push may have brought the repair, or taken the broken release back by itself.
  if (current !== meant && current !== target)
    throw refusal(
      `while this command waited, ${describeRelease(repository, current)} has become the current release. To go back to ${describeRelease(repository, target)}, run it again`,
    );
  const restored = await restore(request, deploy, status, current, target);
  const between = listReleases(site.folder).filter((one) => one > restored.release && one <= current);
  const undone = to === undefined ? [current] : between;
  if (restored.isChanged && undone.some(hasMigrated)) say(staysMigrated);
  return restored;
}

const refusal = (why: string): Error => serviceError(`nothing was rolled back: ${why}`);

function findNamed({ site, repository }: RollbackRequest, name: string, live: string | null): string {
  const chosen = chooseRelease(listKeptReleases(site.folder, repository, live), name);
  if (typeof chosen === 'string') throw refusal(chosen);
  return chosen.release;
}

async function restore(
  request: RollbackRequest,
  deploy: DeployRelease,
  status: Status | null,
  current: string,
  target: string,
): Promise<RestoredRelease> {
  const { site, repository, say, to } = request;
  const serving = site.releaseOf(status);
  if (current === target && (status === null || serving === target))
    return { release: target, isServing: status !== null, isChanged: false };
  // A plain rollback has taken the users back already, and has left the link.
  if (serving !== null && serving !== current && (to === undefined ? current !== target : serving === target)) {
    for (const link of ['previous', 'current'] as const) site.point(link, serving);
    return { release: serving, isServing: true, isChanged: true };
  }

  const withdrawn = serving ?? current;
  if (appDirOf(target) !== appDirOf(withdrawn))
    throw refusal(`${basename(target)} is from before the change of --app-dir. Push the commit that you want to serve`);
  const app = status?.appFile ? relative(appFolderOf(withdrawn), status.appFile) : (site.service?.start.words[0] ?? '');
  const change = { ...request, app, commit: commitOf(target) };
  // For a service, the install has linked into all releases whatever has become shared since.
  if (site.service === undefined)
    new SharedLinks(target, [], repository, null, new Cutover(target, null)).linkMissing();
  const cutover = new Cutover(target, withdrawn);
  const outdated = cutover.relink();
  if (outdated.length > 0)
    say(
      `${basename(target)} had saved its own, older copies of shared files. They have moved to ${formatNames(outdated)}`,
    );
  const which = to === undefined ? 'previous release' : `release ${basename(target)}`;
  if (new DataCheck(change, target, withdrawn).refusesRollback(withdrawn, `The ${which}`))
    throw refusal(`the ${which} would lack or reset data`);
  if (site.checkStart(target) === 'fails') throw refusal(`Limpet could not start in ${target}`);
  const given = site.service === undefined ? [] : deployArguments(site.service);
  // Without a service, a deploy that names no app repeats the running one.
  const needsApp = site.service !== undefined && !site.hasOnlyFiles;
  const appWords = (await readDeployWords(given, target, site.service)) ?? (needsApp ? null : []);
  if (appWords === null) throw refusal(`${target} ${namesNoApp}`);

  ignoreSignals();
  // A deploy by hand may have kept the withdrawn release for open pages.
  for (const kept of status === null ? [] : listKept(status))
    if (kept.isOf(withdrawn)) site.limpet(target, ['canary', 'recall', kept.name]);
  const verdict = await site.switchTo(target, (before) => chooseCommand(before, target, appWords), deploy);
  if (verdict === 'rejected' || verdict === 'unknown')
    throw refusal(`the cluster has not accepted ${basename(target)}`);
  try {
    // A cluster that could not take the release goes on writing in the withdrawn one.
    if (verdict === 'serves' || !isInUse(withdrawn)) cutover.complete();
  } catch (error) {
    say(`warning: the shared files could not be updated: ${messageOf(error)}`);
  }
  new DataCheck(change, withdrawn, null).reportWithdrawn(target);
  return { release: target, isServing: verdict === 'serves', isChanged: true };
}

/** The old versions that deploys keep, the newest first. The status does not name their releases, but their workers work in them. */
const listKept = ({ versions, nodes }: Pick<Status, 'versions' | 'nodes'>) =>
  versions
    .filter((version) => version.keptUntilMs !== null && version.nodes.length > 0)
    .map(({ name }) => ({
      name,
      isOf: (release: string): boolean =>
        nodes.some(({ version, pid }) => version === name && isInside(realOf(`/proc/${pid}/cwd`) ?? '', release)),
    }));

/** The arguments of the `limpet` command that takes the users to the release, and keeps no node of the withdrawn one. */
function chooseCommand(status: Status | 'unknown', release: string, app: readonly string[]): readonly string[] {
  const { versions, nodes } = status === 'unknown' ? { versions: [], nodes: [] } : status;
  if (listKept({ versions, nodes })[0]?.isOf(release)) return ['rollback'];
  // With `--over`, a single node's two processes would run at once. `0s` would turn the watch for errors off.
  const isSingle = hasOneNode(nodes, ({ version, mode }) => version === versions[0]?.name && mode === 'ready');
  return ['deploy', '--keep-old', '0s', ...(isSingle || status === 'unknown' ? [] : ['--over', '1s']), ...app];
}
