import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { count } from '@limpet/cli-base/terminal/units';
import type { ReleaseLink } from '@limpet/config';
import { realOf } from '@limpet/service';
import type { Status, VersionStatus } from '@limpet/supervisor';

// What the end of a deploy tells the owner, besides its result.

type NotedVersion = Pick<VersionStatus, 'name' | 'share' | 'keptUntilMs' | 'nodes' | 'requests' | 'errors' | 'refused'>;

interface NotedStatus extends Pick<Status, 'appFile' | 'isAsIs'> {
  readonly versions: readonly NotedVersion[];
}

/** The version that a deploy has replaced, as it was seen last. */
export interface ReplacedVersion extends Pick<NotedVersion, 'name' | 'requests' | 'errors' | 'refused'> {
  readonly file: string | null;
  /** A push replaces it. */
  readonly isPushed: boolean;
}

/** Whether a push deploys this release. A rollback deploys one too, but only a push has the folder `pending`. */
export function isPush(release: ReleaseLink | undefined): boolean {
  if (release === undefined) return false;
  const site = dirname(release.link);
  return existsSync(join(site, 'pending')) && realOf(join(site, 'previous')) !== release.folder;
}

/** Failures that were too few for a rollback may still be all the requests of one route, such as a checkout. */
export function describeFailures(status: NotedStatus, name: string, old: ReplacedVersion): readonly string[] {
  const [main] = status.versions;
  if (main?.name !== name || main.errors === 0) return [];
  const failed = ({ errors, requests }: NotedVersion | ReplacedVersion): string =>
    `${errors} of ${count(requests, 'request')}`;
  return [
    `${name} has failed ${failed(main)}, and ${old.name} had failed ${failed(old)}. To go back, ${describeWayBack(status, old)}`,
  ];
}

/** Refusals roll nothing back, although one route that hangs can take all places, so that the whole site gets 503. */
export function describeRefusals(status: NotedStatus, made: NotedVersion, old: ReplacedVersion): readonly string[] {
  if (made.refused === undefined) return [];
  const counts = `--node-requests has refused ${count(made.refused, 'request')} for ${made.name} with status 503, and had refused ${old.refused ?? 0} for ${old.name}`;
  if (status.versions[0]?.name !== made.name) return [counts];
  return [
    `${counts}. Refused requests do not cause a rollback. Unless the site is overloaded, a slow or hanging route of ${made.name} may be using up that limit. To go back, ${describeWayBack(status, old)}`,
  ];
}

function describeWayBack(
  { versions, appFile, isAsIs }: NotedStatus,
  { name, file, isPushed }: ReplacedVersion,
): string {
  if (isPushed && file !== appFile) return 'run limpet rollback --previous';
  if (versions.some((one) => one.name === name && one.nodes.length > 0)) return 'run limpet rollback';
  if (file === null || file === appFile) return 'restore the old files, and run limpet deploy';
  return `run ${formatCommand(['limpet', 'deploy', ...(isAsIs ? ['--cwd'] : []), file])}`;
}

/** A deploy replaces only the main version. `deployed`: the two versions of that deploy. */
export const describeCanaries = ({ versions }: NotedStatus, deployed: readonly string[]): readonly string[] =>
  versions.flatMap(({ name, share, keptUntilMs, nodes }) => {
    if (share === null || keptUntilMs !== null || nodes.length === 0 || deployed.includes(name)) return [];
    const newUsers = share === 0 ? '' : `, and gets ${share} % of the new ones`;
    return `the canary ${name} still serves its users${newUsers}. To end it, run limpet canary recall ${name}`;
  });
