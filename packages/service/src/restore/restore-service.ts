import { existsSync, globSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Invocation } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { attempt } from '@limpet/core';
import { drainStoredJobs } from '@limpet/supervisor';
import type { SnapshotManifest } from '../backup/manifest.ts';
import type { Restic } from '../backup/restic.ts';
import { formatSnapshotTime, type StoredSnapshot, shortIdOf } from '../backup/snapshots.ts';
import { isInside, listed } from '../files/app-files.ts';
import { syncFront } from '../front/haproxy.ts';
import { certbotFolder, renewalFileOf } from '../https/certbot-files.ts';
import { domainsOf, namesOf } from '../https/domains.ts';
import { installService } from '../install/install-service.ts';
import { Changes, readPresent, writeWhole } from '../machine/changes.ts';
import { asUser, problemOf, runProgram, serviceError, systemPath, tryProgram } from '../machine/machine.ts';
import { OwnFiles } from '../permissions/own-files.ts';
import { listUsedPaths } from '../permissions/sites-apart.ts';
import { withJobNames } from '../plan/choose-jobs.ts';
import { type InstallRequest, planService } from '../plan/plan-service.ts';
import {
  formatRecord,
  type InstalledService,
  readServices,
  recordFileOf,
  recordsFolder,
  serviceAccountOf,
  serviceNamed,
  stateFolderOf,
} from '../records/installed-services.ts';
import { backupFolder } from '../records/last-backup.ts';
import { listFiles } from '../releases/release-record.ts';
import { unitFilesOf } from '../systemd/service-files.ts';
import { findConflicts, moveAside, placeFiles } from './place-files.ts';
import { keepAccess, type PresentAccess, readPresentAccess, readServiceMaintenance } from './present-access.ts';
import { assertUserFits, provideUser, restoreKeys } from './restored-user.ts';
import { dumpsName, removeTree, unpack, warnOfGaps } from './unpack.ts';

/*
 * Brings one service back: it unpacks the snapshot, takes the present service away, moves the files to their places, and writes root's
 * record. The ordinary install does the rest. The service has neither a unit nor a record while its files are in part in place.
 */

export interface RestoreContext {
  readonly call: Invocation;
  readonly restic: Restic;
  readonly mayReplace: boolean;
  /** Resolves with whether the service may run these jobs. */
  readonly askForJobs: (service: string, jobs: readonly string[]) => Promise<boolean>;
}

/** How far a restore has come. It exists until the whole command has succeeded, so that the same command can finish the work. */
interface RestoreProgress {
  readonly snapshot: string;
  readonly step: 'placing' | 'placed' | 'installed';
  /** The names of the jobs that the restore has drained. Absent until that is decided. */
  readonly drained?: readonly string[];
  /** While the files are placed: the access to the service that the restore has taken away. */
  readonly access?: PresentAccess;
}

const restoresFolder = join(backupFolder, 'restores');
const progressFileOf = (name: string): string => join(restoresFolder, `${name}.json`);

export const readProgress = (name: string): RestoreProgress | null =>
  attempt(() => JSON.parse(readFileSync(progressFileOf(name), 'utf8')), null);

export const forgetProgress = (name: string): void => rmSync(progressFileOf(name), { force: true });

const writeProgress = (name: string, progress: RestoreProgress): void =>
  writeWhole(progressFileOf(name), JSON.stringify(progress));

/** The Debian packages of the programs that the service's install needs, and this server lacks. */
export function findMissingPackages({ service }: SnapshotManifest, hasOtherSite: boolean): readonly string[] {
  const isSite = domainsOf(service).length > 0;
  const needed = {
    acl: 'setfacl',
    git: service.hasReleases && 'git-shell',
    certbot: isSite && 'certbot',
    haproxy: isSite && (service.front !== undefined || hasOtherSite) && 'haproxy',
  };
  const env = { PATH: `${systemPath}:/snap/bin` };
  return Object.entries(needed)
    .filter(([, program]) => program && !tryProgram(['sh', '-c', `command -v ${program}`], { env }).isOk)
    .map(([name]) => name);
}

/** Call it with the lock of services. Throws LIMPET_SERVICE. */
export async function restoreService(
  snapshot: StoredSnapshot,
  manifest: SnapshotManifest,
  context: RestoreContext,
): Promise<void> {
  const { name } = manifest.service;
  const say = (line: string): void => context.call.screen.out(line);
  const earlier = readProgress(name);
  const step = earlier?.snapshot === snapshot.id && existsSync(recordFileOf(name)) ? earlier.step : 'placing';
  const from = `the snapshot ${shortIdOf(snapshot)} of ${formatSnapshotTime(snapshot)}`;
  if (step === 'installed') return say(`an earlier run of this command has restored ${name} from ${from}`);
  if (step === 'placed') say(`finishing the restore of ${name}, whose files from ${from} are in place`);
  else {
    assertUserFits(manifest);
    const taken = [...findConflicts(manifest), ...[recordFileOf(name)].filter(existsSync)];
    if (taken.length > 0 && !context.mayReplace && earlier?.step !== 'placing')
      throw serviceError(
        `this server already has ${listed(taken)}. To move that aside and restore ${name}, add --replace. To only unpack the snapshot, add --to <folder>`,
      );
    say(`restoring ${name} from ${from}`);
    await bringFiles(snapshot, manifest, context.restic, say);
  }
  for (const line of warnOfGaps(snapshot, manifest)) say(line);
  await reopenForNeighbours(manifest, context.call, say);
  await install(snapshot, serviceNamed(readServices(), name), context, say);
}

async function bringFiles(
  snapshot: StoredSnapshot,
  manifest: SnapshotManifest,
  restic: Restic,
  say: (line: string) => void,
): Promise<void> {
  const { service } = manifest;
  const { name } = service;
  const changes = new Changes();
  for (const folder of [recordsFolder, backupFolder]) changes.makeFolder(folder);
  changes.makeFolder(restoresFolder, 0o700);
  provideUser(manifest, say);
  const folder = join(restoresFolder, name);
  try {
    const { files, strangers } = await unpack(restic, snapshot, manifest, folder);
    if (strangers.length > 0)
      say(`warning: this server has no user ${strangers.join(' or ')}, whose files now belong to root or nobody`);
    const present = readServices().find((one) => one.name === name);
    const access = (present ? undefined : readProgress(name)?.access) ?? readPresentAccess(manifest, present);
    keepAccess(manifest, access, files);
    // Only now, so that a wrong password or a full disk leaves the present service running.
    writeProgress(name, { snapshot: snapshot.id, step: 'placing', access });
    const ending = `.before-restore-${new Date().toISOString().replace(/[-:]|Z/g, '')}`;
    await withdrawService(name, ending, say);
    placeFiles(manifest, files, ending, say);
    restoreKeys(manifest, access.isInstalled, say);
    useOwnCertbotAccount(name);
    runProgram(['sync', '--file-system', folder]);
    writeWhole(recordFileOf(name), formatRecord(service));
    writeProgress(name, { snapshot: snapshot.id, step: 'placed' });
  } finally {
    removeTree(folder);
  }
}

/** Unlike an uninstall, it deletes nothing, and leaves the copy of Limpet that this command may be running. */
async function withdrawService(name: string, ending: string, say: (line: string) => void): Promise<void> {
  const present = readServices().find((one) => one.name === name);
  if (present === undefined) return moveAside(recordFileOf(name), ending, say);
  const files = unitFilesOf(name);
  for (const file of files.filter(existsSync)) runProgram(['systemctl', 'disable', '--now', basename(file)]);
  for (const path of [...files, ...files.map((file) => `${file}.d`), recordFileOf(name)]) moveAside(path, ending, say);
  runProgram(['systemctl', 'daemon-reload']);
  if (present.front !== undefined) await syncFront();
}

/** If this server had an account at the authority already, the old one was not restored. Without that line, certbot uses the one it has. */
function useOwnCertbotAccount(name: string): void {
  const settings = readPresent(renewalFileOf(name)) ?? '';
  const [line, id] = /^account *= *(\w+)\n/m.exec(settings) ?? [];
  if (line !== undefined && globSync(`accounts/**/${id}`, { cwd: certbotFolder() }).length === 0)
    writeWhole(renewalFileOf(name), settings.replace(line, ''));
}

/** The restored files have no ACLs, so other services that name one of them could not start again. */
async function reopenForNeighbours(
  { service, paths }: SnapshotManifest,
  call: Invocation,
  say: (line: string) => void,
): Promise<void> {
  const isRestored = (used: string): boolean => paths.some(({ path, isOwn }) => isOwn && isInside(used, path));
  for (const other of readServices()) {
    if (other.name === service.name || !listUsedPaths(other).some(isRestored)) continue;
    const changes = new Changes();
    try {
      const { plan, named } = await planAgain(call, other);
      new OwnFiles(plan, named, serviceAccountOf(other), changes).openForReading(null);
      changes.commit();
      for (const line of changes.lines) say(line);
    } catch (error) {
      say(`warning: ${other.name} uses files of ${service.name}, and may not start again: ${problemOf(error)}`);
      say(`To let it read them, run: limpet service install --service ${other.name}`);
    }
  }
}

/** The plan of an install without flags. */
const planAgain = (call: Invocation, service: InstalledService): Promise<InstallRequest> =>
  planService(
    { ...call, words: [], rest: [], flags: new Map([['--name', [service.name]]]), folder: service.folder },
    service,
  );

async function install(
  snapshot: StoredSnapshot,
  service: InstalledService,
  { call, askForJobs }: RestoreContext,
  say: (line: string) => void,
): Promise<void> {
  const { name, beforeBackup } = service;
  runProgram(['systemctl', 'daemon-reload']);
  const staysStopped = beforeBackup !== undefined || !snapshot.isComplete;
  let drained = readProgress(name)?.drained;
  try {
    const request = await planAgain(call, service);
    const { plan, settings } = request;
    if (drained === undefined) {
      const mayRun = settings.job.length === 0 || (await askForJobs(name, withJobNames(settings.job)));
      drained = mayRun ? [] : drainJobs(service, plan.runDir, settings.job);
      writeProgress(name, { snapshot: snapshot.id, step: 'placed', drained });
    }
    await installService({ ...request, staysStopped }, service, say);
    writeProgress(name, { snapshot: snapshot.id, step: 'installed' });
    const [domain] = namesOf(plan).domains;
    if (staysStopped) for (const line of describeStop(service)) say(line);
    else say(`${name} is restored, serves on ${domain ? `https://${domain}/` : plan.addresses[0]}, and starts at boot`);
  } catch (error) {
    throw serviceError(`the files of ${name} are in place, but its install has failed:\n${problemOf(error)}`);
  }
  if (readServiceMaintenance(service) !== null)
    say(`${name} is in maintenance mode. To open it to visitors, run: limpet maintenance off --service ${name}`);
  if (drained.length === 0) return;
  say(`The jobs of ${name} do not run yet. When the old server no longer runs them, start them with:`);
  for (const job of drained) say(`  ${formatCommand(['limpet', 'undrain', job, '--service', name])}`);
}

const drainJobs = (service: InstalledService, runDir: string, lines: readonly string[]): readonly string[] =>
  asUser(serviceAccountOf(service), () => {
    mkdirSync(runDir, { recursive: true, mode: 0o700 });
    return drainStoredJobs(runDir, lines, Date.now());
  });

/** Why the service stays stopped, and what starts it. */
function describeStop(service: InstalledService): readonly string[] {
  const { name, beforeBackup } = service;
  const folder = join(stateFolderOf(name), dumpsName);
  const files = beforeBackup === undefined ? [] : asUser(serviceAccountOf(service), () => listFiles(folder));
  const dumps = listed(files.map((path) => join(folder, path)));
  const why =
    dumps === ''
      ? ', because its snapshot is incomplete'
      : ` until you have loaded ${dumps}, the dump of: ${beforeBackup}`;
  return [
    `${name} is restored and stays stopped${why}`,
    `When ${name} has all its data, start it with:`,
    `  limpet service install --service ${name}`,
  ];
}
