import { formatSnapshotTime, type StoredSnapshot, shortIdOf } from '../backup/snapshots.ts';
import { serviceError } from '../machine/machine.ts';

/* Which snapshot a restore means. Where that is in doubt, it throws LIMPET_SERVICE with the choices. The snapshots are sorted by time. */

const describe = (snapshot: StoredSnapshot): string => `${shortIdOf(snapshot)} of ${formatSnapshotTime(snapshot)}`;

/** The snapshots of the one server that is meant. `service` is undefined for all services. */
export function chooseServer(
  all: readonly StoredSnapshot[],
  service: string | undefined,
  server: string | undefined,
): readonly StoredSnapshot[] {
  const ofServer = all.filter((one) => server === undefined || one.server === server);
  if (server !== undefined && ofServer.length === 0)
    throw serviceError(`the repository has no snapshot of a server ${server}: see limpet backup list`);
  const fitting = ofServer.filter((one) => service === undefined || one.service === service);
  if (fitting.length === 0) {
    const names = [...new Set(ofServer.map((one) => one.service))].sort().join(', ');
    throw serviceError(
      `the repository has no snapshot of ${service ?? 'a service'}${names && `, but only of ${names}`}`,
    );
  }
  const newest = [...new Map(fitting.map((one) => [one.server, one])).values()];
  if (newest.length === 1) return fitting;
  throw serviceError(
    [
      `the repository has ${service ?? 'the services'} of several servers. Choose one:`,
      ...newest.map((one) => `  --server ${one.server}   ${one.host}, last backed up at ${formatSnapshotTime(one)}`),
    ].join('\n'),
  );
}

/** `ofService` has the snapshots of one service on one server. */
export function chooseNewest(ofService: readonly StoredSnapshot[]): StoredSnapshot {
  const [newest, complete] = [ofService.at(-1), ofService.findLast(({ isComplete }) => isComplete)];
  if (newest === undefined) throw serviceError('the repository has no snapshot of it');
  if (newest === complete) return newest;
  const choices = [newest, complete ?? []].flat();
  throw serviceError(
    [
      `the newest snapshot of ${newest.service} is incomplete. To choose, restore ${newest.service} with:`,
      ...choices.map(
        (one) =>
          `  --at ${shortIdOf(one)}   ${one.isComplete ? 'complete' : 'incomplete'}, of ${formatSnapshotTime(one)}`,
      ),
    ].join('\n'),
  );
}

/** `id` may be the beginning of an id. */
export function chooseById(all: readonly StoredSnapshot[], service: string, id: string): StoredSnapshot {
  const [found, second] = all.filter((one) => id !== '' && one.id.startsWith(id.toLowerCase()));
  if (found === undefined || second !== undefined)
    throw serviceError(
      `--at "${id}" names ${found ? 'several snapshots' : 'no snapshot'}: take an id from limpet backup list`,
    );
  if (found.service !== service)
    throw serviceError(`the snapshot ${describe(found)} has ${found.service}, not ${service}`);
  return found;
}
