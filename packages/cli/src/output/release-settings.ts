import { basename } from 'node:path';
import { connect, type Invocation } from '@limpet/cli-base/line/command';
import { findConfigFiles } from '@limpet/config';
import { appFolderOf, findServiceAt, isInside, readServices, realOf, type Service } from '@limpet/service';
import type { PushSite } from '@limpet/service/push';
import type { QueryResult } from '@limpet/supervisor';
import { formatChange } from './format-events.ts';

/* What commands say about a configuration file that comes with each release. */

type Unapplied = NonNullable<QueryResult<'unapplied-settings'>>;

/** The service whose release has this folder. */
export function findReleaseService(folder: string): Service | undefined {
  const service = findServiceAt(readServices(), folder);
  return service?.hasReleases && !isInside(folder, realOf(service.folder) ?? service.folder) ? service : undefined;
}

/** Names the file of a release that was read, because the owner may have edited the one in the app's folder. */
export function describeReleaseConfig(file: string | null, service: Pick<Service, 'folder'> | undefined): string {
  const read = file === null ? 'none, because the current release has none' : file;
  const [own] = service === undefined ? [] : findConfigFiles(service.folder);
  if (own === undefined) return read;
  if (file !== null && realOf(file) === realOf(own)) return `${file}, a symlink to ${own}`;
  return `${read}. ${own} is not read: commit your changes, and push them`;
}

/** The install writes these into the units, and then restarts the service. */
const unitOptions: readonly string[] = ['host', 'port', 'redirectPort', 'stopTimeout', 'killTimeout'];

function chooseCommand(differences: Unapplied['differences'], service: Pick<Service, 'name'> | undefined): string {
  const needsStop = differences.some(({ takes }) => takes === 'stop');
  if (service === undefined) return needsStop ? 'limpet stop, and then your limpet start' : 'limpet reload';
  if (differences.some(({ option }) => unitOptions.includes(option)))
    return `limpet service install --service ${service.name}`;
  return needsStop ? `systemctl restart ${service.name}` : `limpet reload --service ${service.name}`;
}

export function formatUnapplied(
  { file, differences }: Unapplied,
  service: Pick<Service, 'name'> | undefined,
): readonly string[] {
  if (differences.length === 0) return [];
  const source =
    file === null ? 'This release has no configuration file, and its defaults' : `These settings of ${basename(file)}`;
  return [
    `${source} are not in effect yet:`,
    ...differences.map((one) => `  ${formatChange(one)}`),
    `To apply them, run on the server${service === undefined ? '' : ', as root'}: ${chooseCommand(differences, service)}`,
  ];
}

/** For the end of a push or a rollback. A cluster that is stopped, or too old for the query, has nothing to report. */
export async function listUnapplied(
  call: Invocation,
  { runDir, current, service }: PushSite,
): Promise<readonly string[]> {
  const flags = new Map(runDir === undefined ? [] : [['--run-dir', [runDir]]]);
  const unapplied = await connect({ ...call, flags, folder: realOf(appFolderOf(current)) ?? current })
    .then((ask) => ask('unapplied-settings', null))
    .catch(() => null);
  return unapplied === null ? [] : formatUnapplied(unapplied, service);
}
