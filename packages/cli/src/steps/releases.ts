import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import type { Invocation } from '@limpet/cli-base/line/command';
import { attempt } from '@limpet/core';
import { commitOf, readServices, realOf, serviceError, stateFolderOf } from '@limpet/service';
import { describeRelease, GitRepository, PushSite } from '@limpet/service/push';
import type { Status } from '@limpet/supervisor';

/* How commands find the releases that git pushes have made. */

/** The folder with the repository and the releases that has this path, if there is one. */
export const findSiteAbove = (path: string | null): string | undefined =>
  (path === null ? [] : foldersFrom(realOf(path) ?? path)).find((one) =>
    ['repo.git', 'releases'].every((name) => existsSync(join(one, name))),
  );

/** The same for the service with this run directory. That needs no running cluster. */
export function findServiceSite(runDir: string): string | undefined {
  const service = readServices().find((one) => one.runDir === runDir);
  return service?.hasReleases ? findSiteAbove(stateFolderOf(service.name)) : undefined;
}

/** Throws LIMPET_SERVICE for another user's repository, whose settings and releases name programs that root must not run. */
export function openRepository(site: string): GitRepository {
  const repository = new GitRepository(join(site, 'repo.git'));
  if (statSync(repository.folder).uid !== process.getuid?.())
    throw serviceError(`${repository.folder} belongs to another user: run the command as that user`);
  return repository;
}

/** The release of the cluster's main version. Without a cluster, the one that a start runs. */
export const findLiveRelease = (site: PushSite, status: Status | null): string | null =>
  status === null ? realOf(site.current) : site.releaseOf(status);

/** Its commit, and the line of the status that names it. Null unless a push has made that release. */
export function findLiveCommit(
  call: Invocation,
  runDir: string,
  status: Status | null,
): { commit: string; line: string } | null {
  const folder = findServiceSite(runDir) ?? findSiteAbove(status?.appFile ?? null);
  const release = folder === undefined ? null : findLiveRelease(new PushSite(folder, call, runDir), status);
  const commit = commitOf(release ?? '');
  if (folder === undefined || release === null || commit === undefined) return null;
  const described = attempt(() => describeRelease(openRepository(folder), release), `commit ${commit}`);
  return { commit, line: `live: ${described}` };
}
