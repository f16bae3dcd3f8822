import { fork, spawn } from 'node:child_process';
import { chownSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { packageFiles } from '@limpet/cli-base/package-files';
import { findUntrusted } from '@limpet/config';
import { attempt } from '@limpet/core';
import { isInside, outermost } from '../files/app-files.ts';
import { makeFolderWithMode, realOf, statOf } from '../machine/changes.ts';
import {
  type Account,
  asUser,
  commandAs,
  runProgram,
  serviceError,
  systemPath,
  tryProgramAs,
  variablesOf,
} from '../machine/machine.ts';
import { lockServices } from '../machine/services-lock.ts';
import { Units } from '../machine/units.ts';
import { findKeysFile } from '../records/account.ts';
import {
  type InstalledService,
  movingFolderOf,
  readServices,
  realStateOf,
  recordFileOf,
  serviceAccountOf,
  serviceNamed,
} from '../records/installed-services.ts';
import { backupFolder } from '../records/last-backup.ts';
import { keepAwake } from '../systemd/sleep.ts';
import { readRootsFiles, rootsFilesVariable } from '../systemd/unit-variables.ts';
import type { BackupSettings } from './backup-settings.ts';
import type { DumpRequest } from './dump.ts';
import { cachesIn, formatExcludes, type LeftOut, runtimeFilesIn } from './left-out.ts';
import { layout, readOwnerIds, type SnapshotManifest } from './manifest.ts';
import type { Restic } from './restic.ts';
import { findSitePaths } from './site-paths.ts';
import { prepareView } from './snapshot-view.ts';
import { completeTag, incompleteTag, type StoredSnapshot, tagsOf } from './snapshots.ts';
import type { Staged, StageMessage, StageRequest } from './stage.ts';
import { findUnstored } from './unstored.ts';

/* Makes the snapshot of one service. */

/** What the services of one backup have in common. */
export interface BackupRun {
  readonly settings: BackupSettings;
  readonly restic: Restic;
  /** Those that the repository had before. */
  readonly snapshots: readonly StoredSnapshot[];
  readonly say: (line: string) => void;
  readonly signal: AbortSignal;
}

interface StoredSite {
  /** restic's words for the amount, such as `1.2 MiB`. */
  readonly added: string | undefined;
  /** What the snapshot lacks. */
  readonly problems: readonly string[];
}

const workFolder = join(backupFolder, 'work');
const [viewFolder, stagedFolder] = [join(workFolder, 'root/view'), join(workFolder, 'staged')];
const excludesFile = join(workFolder, 'root/excludes');

const dumpLimitMs = 60 * 60_000;
/** A site can stop a process of its user. */
const stageLimitMs = 5 * dumpLimitMs;
const unreadFilesMax = 5;

/** rm follows no symlink that the user puts there meanwhile. */
export const removeWork = (): string => runProgram(['rm', '-rf', '--one-file-system', workFolder]);

/** Throws if no snapshot was stored. */
export async function storeSite(name: string, run: BackupRun): Promise<StoredSite> {
  const { say, signal } = run;
  // An install may be moving the data.
  lockServices(say)();
  const [services, installedBefore] = [readServices(), readInstallTimes(name)];
  const service = serviceNamed(services, name);
  const account = serviceAccountOf(service);
  using open = new DisposableStack();
  open.use(await keepAwake(service));
  open.defer(removeWork);
  makeWorkFolders(account);

  const { paths, used } = findSitePaths(service, account);
  const request = planStage(service, account, outermost(paths.map(({ path }) => path)), run.settings);
  const { live, databases, links, leftOut, problems: unstaged } = await stage(request, say, signal);
  if (live !== null) open.use(holdRelease(account, live));
  const unstored = asUser(account, () => findUnstored(service, request.roots, { used, links }));
  const isMoving = statOf(movingFolderOf(request.state)) !== undefined;
  const manifest: SnapshotManifest = {
    format: 1,
    service,
    services: services.map((one) => one.name),
    paths,
    state: request.state,
    databases,
    problems: [...unstored, ...unstaged, ...(isMoving ? ['an install was interrupted while it moved the data'] : [])],
    users: readOwnerIds('passwd', [account.name]),
    groups: readOwnerIds('group', [String(account.gid)]),
    home: account.home,
    keys: service.hasReleases ? readKeys(account) : null,
  };
  writeFileSync(join(viewFolder, layout.manifest), `${JSON.stringify(manifest, null, 2)}\n`);
  writeFileSync(excludesFile, formatExcludes(leftOut, join(viewFolder, layout.files)));
  const mounts = prepareView(viewFolder, { roots: request.roots, staged: stagedFolder, leftOut }, open);

  const { id, added, unread } = await upload(name, manifest.problems.length === 0, mounts, run);
  const late = [...unread, ...(readInstallTimes(name) === installedBefore ? [] : ['an install has run meanwhile'])];
  if (manifest.problems.length === 0 && late.length > 0) await markIncomplete(id, run);
  return { added, problems: [...manifest.problems, ...late] };
}

/** These change when an install begins, and when it ends. */
const readInstallTimes = (name: string): string =>
  [`/run/limpet-install-${name}`, recordFileOf(name)].map((path) => statOf(path)?.mtimeMs).join();

function makeWorkFolders({ uid, gid }: Account): void {
  removeWork();
  makeFolderWithMode(workFolder, 0o711);
  for (const folder of [dirname(viewFolder), viewFolder, stagedFolder]) mkdirSync(folder, 0o700);
  chownSync(stagedFolder, uid, gid);
}

function planStage(
  service: InstalledService,
  account: Account,
  roots: readonly string[],
  { repository }: BackupSettings,
): StageRequest {
  const { name, hasReleases } = service;
  const [state, runDir] = [realStateOf(name), realOf(service.runDir) ?? service.runDir];
  // The members of a workspace have snapshots of their own.
  const isStoredElsewhere = (path: string): boolean =>
    roots.some((root) => isInside(dirname(path), root)) && !isInside(realOf(service.folder) ?? '', path);
  const elsewhere = [...readServices().map(({ folder }) => folder), repository].flatMap((path) => realOf(path) ?? []);
  const leftOut: readonly LeftOut[] = [
    ...cachesIn(state),
    ...runtimeFilesIn(runDir, !new Units(name).isWanted),
    ...elsewhere.filter(isStoredElsewhere).map((path) => ({ path })),
  ];
  return {
    account,
    folder: stagedFolder,
    roots,
    state,
    runDir,
    hasReleases,
    leftOut,
    dump: planDump(service, account),
  };
}

function planDump(service: InstalledService, account: Account): DumpRequest | null {
  const { beforeBackup: line, node, command, runDir } = service;
  if (line === undefined) return null;
  const rootsFiles = JSON.stringify(readRootsFiles(service));
  const env = { PATH: systemPath, ...variablesOf(account), LIMPET_RUN_DIR: runDir, [rootsFilesVariable]: rootsFiles };
  return { line, run: [node, '--', command, 'run'], env, limitMs: dumpLimitMs };
}

/** Resolves when the process has ended. */
function stage(request: StageRequest, say: BackupRun['say'], signal: AbortSignal): Promise<Staged> {
  // SIGUSR1 would open a debugger, and the user can send it.
  const child = fork(packageFiles.backupStage, {
    cwd: '/',
    env: { PATH: systemPath, HOME: request.account.home },
    execArgv: ['--disable-sigusr1'],
    detached: true,
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    timeout: stageLimitMs,
    killSignal: 'SIGKILL',
  });
  const stop = (): boolean => child.kill('SIGTERM');
  signal.addEventListener('abort', stop);
  child.send(request);
  let last: Exclude<StageMessage, { line: string }> = { error: 'the process that copies its databases was killed' };
  child.on('message', (message: StageMessage) => {
    if ('line' in message) say(message.line);
    else last = message;
  });
  return new Promise((resolve, reject) => {
    child.on('error', reject).on('close', () => {
      signal.removeEventListener('abort', stop);
      if ('staged' in last) resolve(last.staged);
      else reject(serviceError(last.error));
    });
  });
}

/** A push prunes no release in which a process of the user works. This one ends with its input. */
function holdRelease(account: Account, release: string): Disposable {
  const [file = '', ...args] = commandAs(account, ['cat'], release);
  const child = spawn(file, args, { env: { PATH: systemPath }, detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
  child.on('error', () => {}).unref();
  return { [Symbol.dispose]: () => void child.stdin.destroy() };
}

/** The user reads a file that the user can replace. */
export function readKeys(account: Account): string | null {
  const file = findKeysFile(account);
  if (findUntrusted(file) === null) return attempt(() => readFileSync(file, 'utf8'), null);
  const { isOk, output } = tryProgramAs(account, ['cat', file], { timeout: 10_000, maxBuffer: 1024 ** 2 });
  return isOk ? `${output}\n` : null;
}

const sayLocked =
  ({ restic, say }: BackupRun) =>
  (): void =>
    say(`waiting for another restic, which has locked ${restic.name}`);

async function upload(name: string, isComplete: boolean, mounts: readonly string[], run: BackupRun) {
  const { settings, restic, snapshots } = run;
  // By itself, restic would compare the files with those of the service before, which has the same paths in the view.
  const parent = snapshots.findLast(({ server, service }) => server === settings.serverId && service === name);
  const args = [
    ...['backup', '--host', hostname(), '--tag', tagsOf(settings.serverId, name, isComplete).join()],
    ...(parent === undefined ? ['--force'] : ['--parent', parent.id]),
    ...['--exclude-file', excludesFile, layout.manifest, layout.files, layout.staged],
  ];
  const result = await restic.attemptWhenFree(args, sayLocked(run), mounts);
  const lastOf = (pattern: RegExp): string | undefined => [...result.stdout.matchAll(pattern)].at(-1)?.[1];
  const id = lastOf(/^snapshot ([0-9a-f]+) saved$/gm);
  if (id === undefined || (result.code !== 0 && result.code !== 3)) throw restic.errorOf(result);
  const unread = result.code === 3 ? findUnread(result.stderr) : [];
  return { id, added: lastOf(/^Added to the repo\w*: +([\d.]+ \w+)/gm), unread };
}

/** restic exits with 3 if it could not read a file. That is no loss if the app has deleted the file meanwhile. */
export function findUnread(stderr: string): readonly string[] {
  const errors = [...stderr.matchAll(/^error: (.*)$/gm)].map(([, error = '']) => error);
  if (errors.length === 0) return ['restic could not read some files'];
  return errors
    .filter((error) => !error.endsWith('no such file or directory'))
    .slice(0, unreadFilesMax)
    .map((error) => `restic could not read a file: ${error}`);
}

async function markIncomplete(id: string, run: BackupRun): Promise<void> {
  const args = ['tag', '--remove', completeTag, '--add', incompleteTag, id];
  const result = await run.restic.attemptWhenFree(args, sayLocked(run));
  if (result.code === 0) return;
  run.say(`warning: the snapshot ${id} is incomplete, but still has the tag ${completeTag}`);
  throw run.restic.errorOf(result);
}
