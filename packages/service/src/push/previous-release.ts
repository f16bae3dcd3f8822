import { basename, join, relative } from 'node:path';
import { hasOneNode } from '@limpet/core';
import type { Status } from '@limpet/supervisor';
import { isInside } from '../files/app-files.ts';
import { realOf } from '../machine/changes.ts';
import { serviceError } from '../machine/machine.ts';
import { ignoreSignals, lockPushes } from '../machine/push-lock.ts';
import { deployArguments } from '../records/installed-services.ts';
import { appDirOf, appFolderOf, commitOf } from '../releases/release-record.ts';
import { Cutover } from './cutover.ts';
import { DataCheck, type ReleaseChange } from './data-check.ts';
import { hasMigrated, staysMigrated } from './migration.ts';
import { finishEarlierPush } from './pending-push.ts';
import { namesNoApp, readDeployWords } from './release-app.ts';
import type { GitRepository } from './repository.ts';
import { SharedLinks } from './shared-links.ts';
import type { DeployRelease } from './site.ts';

/* After a rollback, the links `current` and `previous` point to the same release. So a second rollback has nowhere to go. */

type RollbackRequest = Omit<ReleaseChange, 'commit' | 'app'>;

export interface RestoredRelease {
  readonly release: string;
  /** False if it waits for the next start. */
  readonly isServing: boolean;
  /** False if an earlier rollback has done everything. */
  readonly isChanged: boolean;
}

const quickerWay =
  'This command waits for it to finish. While it is moving users, limpet rollback rolls it back at once.';

/** Makes the release before the last push the current one. Throws LIMPET_SERVICE if it cannot, and leaves the links as they were. */
export async function restorePrevious(request: RollbackRequest, deploy: DeployRelease): Promise<RestoredRelease> {
  const { site, repository, say } = request;
  const meant = realOf(site.current);
  process.chdir(repository.folder);
  using _lock = await lockPushes(() => say(`A push or a rollback is under way. ${quickerWay}`));
  // A deploy that is no push, or whose push was killed, does not hold the lock.
  const linkOf = (name: string): string | null => realOf(join(site.folder, name));
  const status = await site.waitForDeploy(linkOf('previous') ?? site.current, `A deploy is under way. ${quickerWay}`);
  if (status === 'unknown') throw refusal('limpet status gets no answer from the cluster');
  finishEarlierPush(request, status);
  const [current, previous] = [linkOf('current'), linkOf('previous')];
  if (current === null || previous === null)
    throw refusal(`${site.folder} has no previous release. Push the commit that you want to serve`);
  // The push may have brought the repair, or taken the broken release back by itself.
  if (current !== meant && current !== previous)
    throw refusal(
      `while this command waited, ${describeRelease(repository, current)} has become the current release. To go back to ${describeRelease(repository, previous)}, run it again`,
    );
  const restored = await restore(request, deploy, status, current, previous);
  if (restored.isChanged && hasMigrated(current)) say(staysMigrated);
  return restored;
}

const refusal = (why: string): Error => serviceError(`nothing was rolled back: ${why}`);

async function restore(
  request: RollbackRequest,
  deploy: DeployRelease,
  status: Status | null,
  current: string,
  previous: string,
): Promise<RestoredRelease> {
  const { site, repository } = request;
  const serving = site.releaseOf(status);
  if (current === previous && (status === null || serving === previous))
    return { release: previous, isServing: status !== null, isChanged: false };
  // A plain rollback has taken the users back already, and has left the link.
  if (serving !== null && serving !== current && current !== previous) {
    for (const link of ['previous', 'current'] as const) site.point(link, serving);
    return { release: serving, isServing: true, isChanged: true };
  }

  const withdrawn = serving ?? current;
  if (appDirOf(previous) !== appDirOf(withdrawn))
    throw refusal(
      `${basename(previous)} is from before the change of --app-dir. Push the commit that you want to serve`,
    );
  const app = status?.appFile ? relative(appFolderOf(withdrawn), status.appFile) : (site.service?.start.words[0] ?? '');
  const change = { ...request, app, commit: commitOf(previous) };
  // For a service, the install has linked into all releases whatever has become shared since.
  if (site.service === undefined)
    new SharedLinks(previous, [], repository, null, new Cutover(previous, null)).linkMissing();
  if (new DataCheck(change, previous, withdrawn).refusesRollback(withdrawn))
    throw refusal('the previous release would lack or reset data');
  if (site.checkStart(previous) === 'fails') throw refusal(`Limpet could not start in ${previous}`);
  const given = site.service === undefined ? [] : deployArguments(site.service);
  // Without a service, a deploy that names no app repeats the running one.
  const needsApp = site.service !== undefined && !site.hasOnlyFiles;
  const appWords = (await readDeployWords(given, previous, site.service)) ?? (needsApp ? null : []);
  if (appWords === null) throw refusal(`${previous} ${namesNoApp}`);

  ignoreSignals();
  // A deploy by hand may have kept the withdrawn release for open pages.
  for (const kept of status === null ? [] : listKept(status))
    if (kept.isOf(withdrawn)) site.limpet(previous, ['canary', 'recall', kept.name]);
  const verdict = await site.switchTo(previous, (before) => chooseCommand(before, previous, appWords), deploy);
  if (verdict === 'rejected' || verdict === 'unknown')
    throw refusal(`the cluster has not accepted ${basename(previous)}`);
  new DataCheck(change, withdrawn, null).reportWithdrawn(previous);
  return { release: previous, isServing: verdict === 'serves', isChanged: true };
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

/** Such as `commit 3f2a1bc (Add a cart)`. The first release of a service has no commit. */
export function describeRelease(repository: GitRepository, release: string): string {
  const commit = commitOf(release);
  if (commit === undefined) return `the release ${basename(release)}`;
  const subject = repository.run('log', '-1', '--format=%s', commit, '--');
  return `commit ${commit}${subject ? ` (${subject})` : ''}`;
}
