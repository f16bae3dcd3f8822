import { existsSync, lstatSync, type Stats, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { clientOptions, findRunDir, type Invocation, serviceFlag, usageError } from '@limpet/cli-base/line/command';
import {
  describeUntrusted,
  findConfigFiles,
  findUntrusted,
  loadInProcess,
  loadSettings,
  refuseProblems,
  resolveOptions,
} from '@limpet/config';
import { attempt, LimpetError } from '@limpet/core';
import { type Account, accountOf, findAccount, isRoot } from '../machine/machine.ts';
import {
  findServiceAt,
  isInOtherApp,
  onlyService,
  readServices,
  type Service,
  serviceAccountOf,
  serviceNamed,
  userOf,
  whichService,
} from '../records/installed-services.ts';

/* Decides which cluster a command is about, and as which user it runs. It loads no file of another user to find that out. */

export type Target =
  /** This process runs the command, after it has become `account`. */
  | { readonly kind: 'here'; readonly call: Invocation; readonly account?: Account }
  /** The service's Limpet runs it for the service's cluster. */
  | { readonly kind: 'service'; readonly service: Service }
  /** A process of the user runs it, because it loads files of that user, or runs a program as that user. */
  | { readonly kind: 'user'; readonly account: Account; readonly service?: Service; readonly runDir?: string };

const statOrNull = (path: string, stat: (path: string) => Stats = lstatSync): Stats | null =>
  attempt(() => stat(path), null);

const isRunning = (runDir: string): boolean => existsSync(join(runDir, 'cluster.json'));

/** What flags and variables say, without the configuration file. */
function readNamed(call: Invocation) {
  const { settings, origins } = resolveOptions({ ...call, file: null }, clientOptions);
  return { runDir: settings.runDir, namesRunDir: origins.runDir !== 'default', config: settings.config };
}

const withRunDir = (call: Invocation, runDir: string): Invocation => ({
  ...call,
  flags: new Map(call.flags).set('--run-dir', [runDir]),
});

/** For root: the service in whose folders the path is, or whose system user can change it. Root's own services do not count. */
function findOwningService(path: string): Extract<Target, { kind: 'user' }> | null {
  const services = isRoot() ? readServices() : [];
  if (services.length === 0) return null;
  const uid = findUntrusted(path)?.uid;
  const service =
    findServiceAt(services, path) ??
    services.find(({ name, user }) => uid !== undefined && user === undefined && findAccount(name)?.uid === uid);
  if (service === undefined) return null;
  const account = serviceAccountOf(service);
  return account.uid === 0 ? null : { kind: 'user', account, service };
}

/** For root: the user whose file this is, if it lies in that user's own folder. */
function findOwner(path: string): Target | null {
  const uid = statOrNull(path)?.uid ?? 0;
  return isRoot() && uid !== 0 && uid === statOrNull(dirname(path))?.uid
    ? { kind: 'user', account: accountOf(uid) }
    : null;
}

function noCluster(call: Invocation, dir: string): LimpetError {
  refuseProblems(call.problems);
  return new LimpetError('LIMPET_NO_CLUSTER', { dir });
}

const runsAsRoot = (service: Service): boolean => findAccount(userOf(service))?.uid === 0;

/** A run directory lists processes to signal and files to delete, so root leaves it to its owner. */
function targetOfRunDir(typed: Invocation, runDir: string): Target {
  const call = withRunDir(typed, runDir);
  if (!isRoot()) return { kind: 'here', call };
  const service = readServices().find((one) => one.runDir === runDir);
  // The Limpet of root's own service comes here too, and must not start itself again.
  if (service !== undefined && !runsAsRoot(service)) return { kind: 'service', service };
  if (findUntrusted(runDir) === null) return { kind: 'here', call };
  const stat = statOrNull(runDir);
  if (stat === null) throw noCluster(call, runDir);
  const uid = stat.uid || statOrNull(runDir, statSync)?.uid;
  const account = findOwningService(runDir)?.account ?? (uid ? accountOf(uid) : undefined);
  return { kind: 'here', call, ...(account && { account }) };
}

/** Why this user does not use the file, or null. In the working directory, everybody uses root's files too. */
function findDistrust(path: string, isHere: boolean): string | null {
  if (isRoot()) {
    const untrusted = findUntrusted(path);
    return untrusted && describeUntrusted(untrusted);
  }
  const other = [statOrNull(path), statOrNull(path, statSync)].find(
    (stat) => stat !== null && stat.uid !== process.getuid?.() && !(isHere && stat.uid === 0),
  );
  return other ? describeOwner(path, other.uid) : null;
}

const describeOwner = (path: string, uid: number): string =>
  uid === 0 ? `${path} belongs to root` : describeUntrusted({ path, uid });

/** Finds the cluster of the working directory or of a folder above it, as git finds its repository. Otherwise the only service counts. */
async function searchFolders(call: Invocation, own: string): Promise<Target | null> {
  const services = readServices();
  let isStopped = false;
  for (const folder of foldersFrom(call.folder)) {
    const isHere = folder === call.folder;
    const files = [...findConfigFiles(folder), join(folder, '.limpet')].filter((path) => statOrNull(path) !== null);
    const foreign = files.find((path) => findDistrust(path, isHere) !== null);
    if (foreign !== undefined) {
      const stat = isHere ? statOrNull(own) : null;
      if (stat?.isDirectory() && stat.uid === process.getuid?.()) return targetOfRunDir(call, own);
      const owner = isHere ? findOwner(foreign) : null;
      if (owner !== null) return owner;
      call.screen.err(
        `limpet: the search for a cluster stops at ${foreign}, because ${findDistrust(foreign, isHere)}. To reach that cluster, name it with --run-dir`,
      );
      isStopped = true;
      break;
    }
    // What lies in a folder such as /tmp does not belong to the projects below it.
    if (!isHere && ((statOrNull(folder)?.mode ?? 0) & 0o002) !== 0) break;
    if (files.length === 0) continue;
    const runDir = await findRunDir({ ...call, problems: [], folder });
    if (isHere || isRunning(runDir) || services.length === 0) return targetOfRunDir(call, runDir);
    break;
  }
  if (services.length > 1) return null;
  const [service] = services;
  if (service !== undefined && (isStopped || !isInOtherApp(services, call.folder))) return { kind: 'service', service };
  if (isStopped) throw noCluster(call, own);
  if (service !== undefined)
    call.screen.err(`limpet: this folder has an app of its own. For the service, add --service ${service.name}`);
  return targetOfRunDir(call, own);
}

/** The service that `--service` names. */
function findChosen({ flags }: Invocation): Target | null {
  const [name] = flags.get(serviceFlag.flag) ?? [];
  if (name === undefined) return null;
  if (flags.has('--run-dir')) throw usageError('give either --service or --run-dir');
  return { kind: 'service', service: serviceNamed(readServices(), name) };
}

/** For a command that talks to a running cluster. Throws LIMPET_SERVICE if it may mean several services. */
export async function findClusterTarget(call: Invocation): Promise<Target> {
  const target = await searchCluster(call);
  if (target === null) throw whichService(readServices());
  return target;
}

/** The same, but null for several services. */
export async function searchCluster(call: Invocation): Promise<Target | null> {
  const chosen = findChosen(call);
  if (chosen !== null) return chosen;
  const { runDir, namesRunDir, config } = readNamed(call);
  if (namesRunDir) return targetOfRunDir(call, runDir);
  if (config !== null) {
    const owner = isRoot() && findUntrusted(config) !== null ? (findOwningService(config) ?? findOwner(config)) : null;
    if (owner !== null) return owner;
    const { settings, origins } = await loadSettings({ ...call, problems: [] }, clientOptions);
    if (origins.runDir !== 'default') return targetOfRunDir(call, settings.runDir);
  }
  const services = readServices();
  const service = findServiceAt(services, call.folder);
  if (service !== undefined) {
    const hasOwnCluster = findDistrust(runDir, true) === null && isRunning(runDir);
    return hasOwnCluster ? targetOfRunDir(call, runDir) : { kind: 'service', service };
  }
  return config === null ? await searchFolders(call, runDir) : targetOfRunDir(call, runDir);
}

/** Without a file, `limpet check` checks the service, unless the working directory has settings or a cluster of its own. */
export function findCheckTarget(call: Invocation): Target {
  const chosen = findChosen(call);
  if (chosen !== null) return chosen;
  const { runDir, namesRunDir, config } = readNamed(call);
  const [file] = config === null ? findConfigFiles(call.folder) : [config];
  const services = readServices();
  // The Limpet of root's own service comes here too. Without an app to check, it would start itself again.
  const canPassOn = (service: Service): boolean => service.start.words.length > 0 || !runsAsRoot(service);
  const findService = (): Service | undefined => {
    if (namesRunDir) return isRoot() ? services.find((one) => one.runDir === runDir && canPassOn(one)) : undefined;
    if (findDistrust(runDir, true) === null && isRunning(runDir)) return undefined;
    const local = findServiceAt(services, call.folder);
    if (local !== undefined || file !== undefined || existsSync(runDir)) return local;
    return isInOtherApp(services, call.folder) ? undefined : onlyService(services);
  };
  const service = call.words.length === 0 && !call.flags.has('--config') ? findService() : undefined;
  if (service !== undefined) return { kind: 'service', service };
  const owner = findOwningService(file ?? call.folder) ?? (file === undefined ? null : findOwner(file));
  return owner ?? { kind: 'here', call };
}

/** For a command that runs an app. Root runs the app that it names, but none whose code or data a service can change. */
export function findAppTarget(call: Invocation): Target {
  if (!isRoot()) return { kind: 'here', call };
  const [word] = call.words;
  const app = word !== undefined && existsSync(resolve(call.folder, word)) ? resolve(call.folder, word) : null;
  for (const path of [call.folder, app ?? []].flat()) {
    const owner = findOwningService(path);
    // Even in a folder of root's, the app would follow the links to its data.
    const hasData = owner?.service?.hasReleases || owner?.service?.writable !== undefined;
    if (owner === null || (!hasData && findUntrusted(path) === null)) continue;
    call.screen.err(`limpet: this runs as the user ${owner.account.name}, whose service uses ${path}`);
    return owner;
  }
  const program = app ?? (existsSync(join(call.folder, 'package.json')) ? call.folder : null);
  const owners = program === null ? [] : [statSync(program).uid, findUntrusted(program)?.uid ?? 0];
  return { kind: 'here', call: { ...call, loader: loadInProcess([0, ...owners]) } };
}
