import { namePattern } from '../records/installed-services.ts';
import type { Restic } from './restic.ts';

/* Limpet's snapshots in a repository. Only their tags say whose they are, because paths change and host names repeat. */

export interface StoredSnapshot {
  readonly id: string;
  readonly timeMs: number;
  /** The name that its server had. */
  readonly host: string;
  readonly server: string;
  readonly service: string;
  readonly isComplete: boolean;
}

const serverTagOf = (serverId: string): string => `limpet-server=${serverId}`;
export const [completeTag, incompleteTag] = ['limpet-complete', 'limpet-incomplete'];

export const tagsOf = (serverId: string, service: string, isComplete: boolean): readonly string[] => [
  serverTagOf(serverId),
  `limpet-service=${service}`,
  isComplete ? completeTag : incompleteTag,
];

/** As restic shows it. */
export const shortIdOf = ({ id }: Pick<StoredSnapshot, 'id'>): string => id.slice(0, 8);

/** Reads the output of `restic snapshots --json`. The oldest comes first, and those of other tools are left out. */
export function parseSnapshots(json: string): readonly StoredSnapshot[] {
  const all: readonly { id: string; time: string; hostname?: string; tags?: string[] }[] = JSON.parse(json) ?? [];
  const snapshots = all.flatMap(({ id, time, hostname: host = '', tags = [] }) => {
    const tagged = (prefix: string): string => tags.find((tag) => tag.startsWith(prefix))?.slice(prefix.length) ?? '';
    const [server, service] = [tagged('limpet-server='), tagged('limpet-service=')];
    if (server === '' || !namePattern.test(service)) return [];
    return { id, timeMs: Date.parse(time), host, server, service, isComplete: tags.includes(completeTag) };
  });
  return snapshots.sort((one, other) => one.timeMs - other.timeMs);
}

export const listSnapshots = async (restic: Restic): Promise<readonly StoredSnapshot[]> =>
  parseSnapshots(await restic.run(['snapshots', '--json', '--no-lock']));

/** Each service's complete and incomplete snapshots are groups of their own, so an incomplete one never takes a complete one's place. */
export const thinningArguments = (serverId: string): readonly string[] => [
  ...['forget', '--tag', serverTagOf(serverId), '--group-by', 'tags', '--keep-within', '48h'],
  ...['--keep-daily', '7', '--keep-weekly', '4', '--keep-monthly', '6', '--prune'],
];

/** In UTC, such as `2027-01-10 03:17 UTC`. */
export const formatSnapshotTime = ({ timeMs }: StoredSnapshot): string =>
  `${new Date(timeMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
