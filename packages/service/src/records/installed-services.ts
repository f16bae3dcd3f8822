import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { commandWords } from '@limpet/cli-base/app/as-is';
import type { TestCommand } from '@limpet/cli-base/deploy-test/test-runner';
import type { Invocation } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { findConfigFiles, findUntrusted, flagOf, storedNames } from '@limpet/config';
import { realOf } from '../machine/changes.ts';
import { type Account, findAccount, serviceError } from '../machine/machine.ts';

/** What `limpet service install` was asked for. Its units have its name. */
export interface Service {
  readonly name: string;
  /** The login that runs it. Without one, it has a system user of its own name. */
  readonly user?: string;
  /** What the app may write, relative to `folder`. */
  readonly writable?: readonly string[];
  /** What `--shared` has named. That stays shared even if git tracks it. */
  readonly shared?: readonly string[];
  /** What each push has to pass. Only the hook runs it, as the service's user. */
  readonly test?: TestCommand;
  /** The line that builds each push, in place of the package manager. Only the hook runs it, as the service's user. */
  readonly build?: string;
  /** The values of `--build-env`. */
  readonly buildEnv?: readonly string[];
  /** Whether a push leaves the submodules empty. */
  readonly skipsSubmodules?: boolean;
  /** The line that migrates the database at each push. Only the hook runs it, as the service's user. */
  readonly migration?: string;
  /** The line that writes a dump before each backup. It runs as the service's user. */
  readonly beforeBackup?: string;
  /** Null if the admin port is not fixed. */
  readonly adminAddress?: string | null;
  /** The flags in `start` whose ports the install has chosen, because another service has the default. */
  readonly chosenFlags?: readonly string[];
  /** Present for a site behind the front. `sinceMs` orders the sites, and `connections` is what all its balancers take together. */
  readonly front?: { readonly sinceMs: number; readonly connections: number };
  /** The folder of the app, with its links, in which the service was installed. */
  readonly folder: string;
  /** Whether it runs the release that a git hook has made, instead of `folder`. */
  readonly hasReleases: boolean;
  /** The place of `folder` in the repository, and so in each release. Absent for the top. */
  readonly appDir?: string;
  readonly runDir: string;
  readonly node: string;
  /** The file of the `limpet` that the service runs. */
  readonly command: string;
  /** The arguments of `limpet start`. */
  readonly start: Pick<Invocation, 'words' | 'rest'> & {
    readonly flags: Readonly<Record<string, readonly string[]>>;
    /** `words` is empty, because the configuration file of each release names the app. */
    readonly isAppInRelease?: true;
  };
}

/** Later releases read these records, so fields are only added. */
export interface InstalledService extends Service {
  /** The SHA-256 of each file as Limpet wrote it, by path. A file with another one was changed by a person. */
  readonly digests: Readonly<Record<string, string>>;
  /** The script that makes this service's Limpet the machine's `limpet`. */
  readonly launcher: string;
}

/** Valid for a user and for a unit. */
export const namePattern = /^[a-z][a-z0-9_-]{0,30}$/;

export const recordsFolder = '/etc/limpet';

const recordEnding = '.service.json';

export const recordFileOf = (name: string): string => join(recordsFolder, name + recordEnding);

export const formatRecord = (service: InstalledService): string => `${JSON.stringify(service, null, 2)}\n`;

/** What `digests` has for a file with this text. */
export const digestOf = (text: string): string => createHash('sha256').update(text).digest('hex');

export const userOf = ({ name, user = name }: Pick<Service, 'name' | 'user'>): string => user;

/** Throws LIMPET_SERVICE if the service's user is missing. */
export function serviceAccountOf(service: Pick<Service, 'name' | 'user'>): Account {
  const account = findAccount(userOf(service));
  if (account === null) throw serviceError(`the user ${userOf(service)} is missing: run limpet service install again`);
  return account;
}

/** Has the run directory, the repository, the releases and what they share. It is the home of a system user. */
export const stateFolderOf = (name: string): string => `/var/lib/${name}`;
export const realStateOf = (name: string): string => realOf(stateFolderOf(name)) ?? stateFolderOf(name);

/** Exists while an install moves the service's data, and after such an install was killed. `state` is the service's folder. */
export const movingFolderOf = (state: string): string => join(state, 'moving');

/** Throws LIMPET_SERVICE, because the app would create an empty database in place of one that is on its way. */
export function assertDataIsInPlace(name: string | undefined): void {
  if (name !== undefined && existsSync(movingFolderOf(stateFolderOf(name))))
    throw serviceError(
      `an install was interrupted while it moved the data of ${name}: run that limpet service install again`,
    );
}

export const repositoryOf = (name: string): string => join(stateFolderOf(name), 'repo.git');

export const workingFolderOf = (service: Pick<Service, 'name' | 'folder' | 'hasReleases' | 'appDir'>): string =>
  service.hasReleases ? join(stateFolderOf(service.name), 'current', service.appDir ?? '') : service.folder;

/** Whether it has `--sleep-after`. */
export const sleeps = (service: Pick<Service, 'start'> | undefined): boolean =>
  service?.start.flags['--sleep-after'] !== undefined;

/** False for a service of only files or pools. */
export const hasApp = ({ words, rest, isAppInRelease }: Omit<Service['start'], 'flags'>): boolean =>
  isAppInRelease === true || words.length + rest.length > 0;

export const startArguments = ({ start: { words, flags, rest } }: Pick<Service, 'start'>): readonly string[] => [
  ...words,
  ...Object.entries(flags).flatMap(([flag, values]) => values.map((value) => `${flag}=${value}`)),
  ...(rest.length === 0 ? [] : ['--', ...rest]),
];

/** The app as `limpet deploy` takes it, for which a command is one word. Only its arguments, if each release names the app. */
export function deployArguments({
  start: { words, flags, rest, isAppInRelease },
}: Pick<Service, 'start'>): readonly string[] {
  if (words.length === 1 || isAppInRelease) return [...words, ...(rest.length === 0 ? [] : ['--', ...rest])];
  return [formatCommand('--as-is' in flags ? commandWords({ words, rest }) : [...words, ...rest])];
}

/** A record may have flags that are gone. */
function withPresentFlags(service: InstalledService): InstalledService {
  const present = new Map(Object.entries(storedNames).map(([stored, name]) => [flagOf(stored), flagOf(name)]));
  const flags = Object.entries(service.start.flags)
    .filter(([flag]) => flag !== '--copies')
    .map(([flag, values]) => [present.get(flag) ?? flag, values]);
  return { ...service, start: { ...service.start, flags: Object.fromEntries(flags) } };
}

const listRecordFiles = (): readonly string[] =>
  (existsSync(recordsFolder) ? readdirSync(recordsFolder) : [])
    .map((file) => join(recordsFolder, file))
    .filter((file) => file.endsWith(recordEnding));

/** Null for a damaged record, and none for the copy of a record under another name. */
function readRecord(file: string): readonly InstalledService[] | null {
  try {
    const service = withPresentFlags(JSON.parse(readFileSync(file, 'utf8')));
    return recordFileOf(service.name) === file ? [service] : [];
  } catch {
    return null;
  }
}

/** A damaged record is left out, so that it does not block the commands of other clusters. The next install writes it again. */
export const readServices = (): readonly InstalledService[] =>
  listRecordFiles().flatMap((file) => readRecord(file) ?? []);

export const listDamagedRecords = (): readonly string[] =>
  listRecordFiles().filter((file) => readRecord(file) === null);

/** `folder` has no links, and `root` may have some. */
const isInside = (folder: string, root: string): boolean =>
  existsSync(root) && (folder + sep).startsWith(realpathSync(root) + sep);

/** The service whose app or releases are in `folder` or above it. */
export function findServiceAt<S extends Pick<Service, 'name' | 'folder'>>(
  services: readonly S[],
  folder: string,
): S | undefined {
  return services
    .toSorted((one, other) => other.folder.length - one.folder.length)
    .find(({ name, folder: own }) => isInside(folder, own) || isInside(folder, stateFolderOf(name)));
}

/**
 * Whether `folder` belongs to an app that is no service, by a configuration file or a Limpet of its own. Such a file counts in a folder
 * above, or among a service's files, only if nobody but root can have put it there.
 */
export function isInOtherApp(services: readonly Service[], folder: string): boolean {
  const around = findServiceAt(services, folder);
  const isBelowRoot = (one: string): boolean =>
    around === undefined || findServiceAt([around], dirname(one)) !== undefined;
  const counts = (path: string, one: string): boolean =>
    existsSync(path) && ((around === undefined && one === folder) || findUntrusted(path) === null);
  if (around !== undefined && !isInside(folder, around.folder)) return false;
  // The root of a workspace has the Limpet of the service below it.
  const signsOf = (one: string): readonly string[] => [
    ...findConfigFiles(one),
    ...(services.some((service) => isInside(service.folder, one)) ? [] : [join(one, 'node_modules/limpet')]),
  ];
  return foldersFrom(folder)
    .filter(isBelowRoot)
    .some((one) => signsOf(one).some((path) => counts(path, one)));
}

/** Throws LIMPET_SERVICE if there is none of this name. */
export function serviceNamed<S extends Service>(services: readonly S[], name: string): S {
  const found = services.find((one) => one.name === name);
  if (found !== undefined) return found;
  const names = services.map((one) => one.name).join(', ');
  throw serviceError(`this machine has no service "${name}"${names && `, but only ${names}`}`);
}

/** For a command outside the folders of several services. */
export const whichService = (services: readonly Service[]): Error =>
  serviceError(
    `this machine has several services: run the command in the folder of one, or add ${services.map(({ name }) => `--service ${name}`).join(' or ')}`,
  );

/** The service that a command outside all services' folders means. Throws LIMPET_SERVICE if there are several. */
export function onlyService<S extends Service>(services: readonly S[]): S | undefined {
  if (services.length > 1) throw whichService(services);
  return services[0];
}
