import { chmodSync, mkdirSync, readdirSync, renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describeUntrusted, findUntrusted } from '@limpet/config';
import { readBackupSettings } from '../backup/backup-settings.ts';
import type { SnapshotManifest } from '../backup/manifest.ts';
import type { Restic } from '../backup/restic.ts';
import { formatSnapshotTime, listSnapshots, type StoredSnapshot, shortIdOf } from '../backup/snapshots.ts';
import { readSites } from '../front/sites.ts';
import { domainsOf } from '../https/domains.ts';
import { statOf } from '../machine/changes.ts';
import { problemOf, serviceError } from '../machine/machine.ts';
import { lockServices } from '../machine/services-lock.ts';
import { chooseById, chooseNewest, chooseServer } from './choose-snapshot.ts';
import {
  findMissingPackages,
  forgetProgress,
  type RestoreContext,
  readProgress,
  restoreService,
} from './restore-service.ts';
import { readManifest, removeTree, unpack, warnOfGaps } from './unpack.ts';

/* `limpet restore`: chooses the snapshots, and restores or unpacks each. */

interface RestoreRequest extends RestoreContext {
  /** Undefined for all services. */
  readonly service: string | undefined;
  readonly server: string | undefined;
  /** The id of a snapshot of `service`. */
  readonly at: string | undefined;
  /** The absolute path of the folder, if the snapshot of `service` is only to be unpacked. */
  readonly to: string | undefined;
}

interface ChosenSnapshot {
  readonly snapshot: StoredSnapshot;
  readonly manifest: SnapshotManifest;
}

type Say = (line: string) => void;

/** One service's failure does not keep the others from being restored. Throws LIMPET_SERVICE at the end. */
export async function restore(request: RestoreRequest): Promise<void> {
  const { call, restic, service, to } = request;
  const say: Say = call.screen.out;
  const all = await listSnapshots(restic);
  if (service !== undefined && to !== undefined)
    return await unpackTo(to, await choose(all, service, request), restic, say);
  lockServices(say);
  const failed: string[] = [];
  const attempt = async (name: string, step: () => Promise<unknown>): Promise<unknown> =>
    await step().catch((error: unknown) => {
      if (service !== undefined) throw error;
      failed.push(name);
      for (const line of `${name} was not restored: ${problemOf(error)}`.split('\n')) call.screen.err(line);
    });

  const ofServer = service === undefined ? chooseServer(all, undefined, request.server) : all;
  const chosen: ChosenSnapshot[] = [];
  for (const name of service === undefined ? await listLastServices(ofServer, restic, say) : [service])
    await attempt(name, async () => chosen.push(await choose(ofServer, name, request)));
  assertPackages(chosen.map(({ manifest }) => manifest));
  // The root of a workspace comes before its members.
  for (const { snapshot, manifest } of chosen.sort((a, b) =>
    a.manifest.service.folder < b.manifest.service.folder ? -1 : 1,
  ))
    await attempt(snapshot.service, () => restoreService(snapshot, manifest, request));
  if (failed.length > 0)
    throw serviceError(
      `not restored: ${failed.join(', ')}. Fix the cause, and run the command again, which skips the others`,
    );
  for (const { snapshot } of chosen) forgetProgress(snapshot.service);
  if (readBackupSettings() === null)
    say(`This server makes no backups yet. To turn them on, run: limpet backup setup ${restic.name}`);
}

async function choose(all: readonly StoredSnapshot[], name: string, request: RestoreRequest): Promise<ChosenSnapshot> {
  const { at, server, to, mayReplace, restic } = request;
  // The old server may have made another snapshot since the restore was interrupted.
  const begun = to === undefined && !mayReplace ? all.find(({ id }) => id === readProgress(name)?.snapshot) : undefined;
  const snapshot =
    at === undefined ? (begun ?? chooseNewest(chooseServer(all, name, server))) : chooseById(all, name, at);
  const manifest = await readManifest(restic, snapshot);
  if (manifest.service.name !== name)
    throw serviceError(
      `the snapshot ${shortIdOf(snapshot)} has the tag of ${name}, but the files of ${manifest.service.name}`,
    );
  return { snapshot, manifest };
}

/** The services that the server had at its last backup. Those that were uninstalled before keep their snapshots. */
async function listLastServices(
  ofServer: readonly StoredSnapshot[],
  restic: Restic,
  say: Say,
): Promise<readonly string[]> {
  const newest = ofServer.at(-1);
  const services = newest === undefined ? [] : (await readManifest(restic, newest)).services;
  for (const name of new Set(ofServer.map(({ service }) => service)))
    if (!services.includes(name)) say(`${name} is left out, because it was no longer installed at the last backup`);
  return services;
}

function assertPackages(manifests: readonly SnapshotManifest[]): void {
  const sites = [...readSites(), ...manifests.map(({ service }) => service)].filter((one) => domainsOf(one).length > 0);
  const hasSeveral = new Set(sites.map(({ name }) => name)).size > 1;
  const missing = new Set(manifests.flatMap((manifest) => findMissingPackages(manifest, hasSeveral)));
  if (missing.size === 0) return;
  const after = missing.has('haproxy') ? ' && systemctl disable --now haproxy' : '';
  throw serviceError(
    `nothing was restored, because programs are missing. Run: apt-get install ${[...missing].join(' ')}${after}`,
  );
}

/** While this folder exists in the target, all that the target has is from an unfinished restore. */
const draftName = 'unpacking-by-limpet';

async function unpackTo(
  folder: string,
  { snapshot, manifest }: ChosenSnapshot,
  restic: Restic,
  say: Say,
): Promise<void> {
  const refuseIfOpen = (path: string): void => {
    const untrusted = findUntrusted(path);
    if (untrusted !== null)
      throw serviceError(
        `root does not unpack into ${folder}, because ${describeUntrusted(untrusted)}: name a folder such as ~root/restored`,
      );
  };
  if (statOf(folder) === undefined) {
    // Anybody may make a folder in one such as /tmp, but cannot replace root's.
    if (((statOf(dirname(folder))?.mode ?? 0) & 0o1000) === 0) refuseIfOpen(folder);
    mkdirSync(folder, { recursive: true, mode: 0o700 });
  }
  refuseIfOpen(folder);
  const present = statOf(`${folder}/.`)?.isDirectory() ? readdirSync(folder) : null;
  if (present === null || (present.length > 0 && !present.includes(draftName)))
    throw serviceError(`${folder} is not an empty folder: name a new one`);
  chmodSync(folder, 0o700);
  const draft = join(folder, draftName);
  const { files } = await unpack(restic, snapshot, manifest, draft);
  for (const name of readdirSync(files)) renameSync(join(files, name), join(folder, name));
  removeTree(draft);
  for (const line of warnOfGaps(snapshot, manifest)) say(line);
  say(`unpacked the snapshot ${shortIdOf(snapshot)} of ${formatSnapshotTime(snapshot)}. Only root can read it:`);
  for (const { path } of manifest.paths.filter(({ isOwn }) => isOwn)) say(`  ${join(folder, path)}`);
}
