import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { join, sep } from 'node:path';
import { loadSettings } from '@limpet/config';
import { clientOptions, type ExitCode, type Invocation } from '../command-line/command.ts';
import { packageFiles } from '../package-files.ts';
import { findAccount, isRoot, serviceError } from './machine.ts';

/** What `limpet service install` was asked for. Its units have its name. */
export interface Service {
  readonly name: string;
  /** The login that runs it. Without one, it has a system user of its own name. */
  readonly user?: string;
  /** What the app may write, relative to `folder`. */
  readonly writable?: readonly string[];
  /** Null if the admin port is not fixed. */
  readonly adminAddress?: string | null;
  /** The folder of the app, with its links, in which the service was installed. */
  readonly folder: string;
  /** Whether it runs the release that a git hook has made, instead of `folder`. */
  readonly hasReleases: boolean;
  readonly runDir: string;
  readonly node: string;
  /** The file of the `limpet` that the service runs. */
  readonly command: string;
  /** The arguments of `limpet start`. */
  readonly start: Pick<Invocation, 'words' | 'rest'> & { readonly flags: Readonly<Record<string, readonly string[]>> };
}

/** Later releases read these records, so fields are only added. */
export interface InstalledService extends Service {
  /** The SHA-256 of each file as Limpet wrote it, by path. A file with another one was changed by a person. */
  readonly digests: Readonly<Record<string, string>>;
  /** The script that makes this service's Limpet the machine's `limpet`. */
  readonly launcher: string;
}

const recordsFolder = '/etc/limpet';

export const recordFileOf = (name: string): string => join(recordsFolder, `${name}.service.json`);

export const userOf = ({ name, user = name }: Pick<Service, 'name' | 'user'>): string => user;

/** Has the run directory, the repository, the releases and what they share. It is the home of a system user. */
export const stateFolderOf = (name: string): string => `/var/lib/${name}`;

export const workingFolderOf = (service: Pick<Service, 'name' | 'folder' | 'hasReleases'>): string =>
  service.hasReleases ? join(stateFolderOf(service.name), 'current') : service.folder;

export const startArguments = ({ start: { words, flags, rest } }: Pick<Service, 'start'>): readonly string[] => [
  ...words,
  ...Object.entries(flags).flatMap(([flag, values]) => values.map((value) => `${flag}=${value}`)),
  ...(rest.length === 0 ? [] : ['--', ...rest]),
];

/** A damaged record is left out, so that it does not block the commands of other clusters. The next install writes it again. */
export function readServices(): readonly InstalledService[] {
  const names = existsSync(recordsFolder) ? readdirSync(recordsFolder) : [];
  return names.flatMap((file): readonly InstalledService[] => {
    try {
      const service: InstalledService = JSON.parse(readFileSync(join(recordsFolder, file), 'utf8'));
      return recordFileOf(service.name) === join(recordsFolder, file) ? [service] : [];
    } catch {
      return [];
    }
  });
}

/** The service whose app or releases are in `folder` or above it. */
export function findServiceAt<S extends Service>(services: readonly S[], folder: string): S | undefined {
  const isInside = (root: string): boolean => existsSync(root) && (folder + sep).startsWith(realpathSync(root) + sep);
  return services
    .toSorted((one, other) => other.folder.length - one.folder.length)
    .find(({ name, folder: own }) => isInside(own) || isInside(stateFolderOf(name)));
}

/** The service that a command outside all services' folders means. Throws LIMPET_SERVICE if there are several. */
export function onlyService<S extends Service>(services: readonly S[], flagOf: (one: S) => string): S | undefined {
  if (services.length <= 1) return services[0];
  const flags = services.map(flagOf).join(' or ');
  throw serviceError(`this machine has several services: run the command in the folder of one, or add ${flags}`);
}

/** The service that has to run a command for a cluster. A cluster or a configuration file of the working directory comes first. */
export async function findAddressedService(call: Invocation): Promise<Service | undefined> {
  const services = readServices();
  if (services.length === 0) return undefined;
  const { settings, origins, file } = await loadSettings(call, clientOptions);
  if (origins.runDir !== 'default')
    return isRoot() ? services.find(({ runDir }) => runDir === settings.runDir) : undefined;
  if (existsSync(join(settings.runDir, 'cluster.json'))) return undefined;
  const local = findServiceAt(services, call.folder);
  if (local !== undefined || file !== null || existsSync(settings.runDir)) return local;
  return onlyService(services, ({ runDir }) => `--run-dir ${runDir}`);
}

/**
 * Runs a command with the service's own Limpet, which a push may have upgraded. Root runs it as the service's user: that user may have
 * changed the code, and must own what the command leaves in the run directory.
 */
export async function runInService(service: Service, [verb = '', ...others]: readonly string[]): Promise<ExitCode> {
  const account = isRoot() ? findAccount(userOf(service)) : null;
  if (isRoot() && account === null)
    throw serviceError(`the user ${userOf(service)} is missing: run limpet service install again`);
  const command = existsSync(service.command) ? service.command : packageFiles.command;
  // `check` reads what the service would read. Other commands may name files relative to the working directory.
  const cwd = verb === 'check' ? workingFolderOf(service) : undefined;
  const given = verb === 'check' ? startArguments({ start: { ...service.start, rest: [] } }) : [];
  const child = spawn(service.node, ['--', command, verb, ...given, ...others], {
    cwd,
    stdio: 'inherit',
    env: { ...process.env, LIMPET_RUN_DIR: service.runDir },
    ...(account && { uid: account.uid, gid: account.gid }),
  });
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => child.kill(signal));
  const [code] = await once(child, 'exit').catch((error: Error) => {
    throw serviceError(
      `the service's Node or folder is missing (${error.message}): run npx limpet service install again`,
    );
  });
  return code ?? 130;
}
