import { join, resolve } from 'node:path';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { type ConfigFile, findConfigFiles, loadSettings, options, type ResolvedOptions } from '@limpet/config';
import { isInside } from '../files/app-files.ts';
import { realOf, statOf } from '../machine/changes.ts';
import { type Account, asUser } from '../machine/machine.ts';
import { realStateOf } from '../records/installed-services.ts';
import { appFolderOf } from '../releases/release-record.ts';
import { isOpenToApp, loadAsUser } from '../target/read-settings.ts';
import type { StartFlags } from './choose-flags.ts';
import type { Place } from './choose-place.ts';

export interface ServiceConfig extends ResolvedOptions {
  readonly file: ConfigFile | null;
  /** The file's `app`, if that is relative to the service's folder. */
  readonly app: string | undefined;
  /** Whether the app cannot have changed the configuration file. */
  readonly isObeyed: boolean;
}

export interface ServiceConfigs {
  /** From the app's folder. Only this one may name files and folders that root opens or changes. */
  readonly config: ServiceConfig;
  /** What the service reads at its start. With `--git`, the release that serves may have a file of its own. */
  readonly served: ServiceConfig;
  /** Whether the configuration file of each release that can come to serve names an app. */
  readonly isAppInReleases: boolean;
}

/** Resolves the settings that the service will have, from its flags and its configuration file. */
export async function readConfigs(
  call: Invocation,
  flags: StartFlags,
  { name, folder, hasReleases }: Place,
  account: Account | null,
  node: string,
): Promise<ServiceConfigs> {
  const read = (from: string) => readConfig(call, flags, name, from, account, node);
  const listFiles = (release: string): readonly string[] =>
    flags['--config']?.map((file) => resolve(release, file)) ?? findConfigFiles(release);
  // A file that the releases share is a symlink to the one in the app's folder.
  const hasOwnFile = (release: string): boolean =>
    asUser(account, () => listFiles(release).some((file) => isInside(file, release) && statOf(file)?.isFile()));
  const [current = null, previous = null] = hasReleases ? asUser(account, () => findLinkedReleases(name)) : [];
  const config = await read(folder);
  const served = current !== null && hasOwnFile(current) ? await read(current) : config;
  const { file } = served;
  if (call.flags.has('--job') && file !== null && options.job.reader.read(file.values.job, folder)?.length)
    throw usageError(
      `--job would hide the jobs of ${file.path}: ${served === config ? 'add the job there, and run limpet reload' : 'add the job to that file in your repository, and push'}`,
    );
  const before = previous === null || served === config ? served : await read(previous).catch(() => null);
  return { config, served, isAppInReleases: hasReleases && [served, before].every((one) => one?.app !== undefined) };
}

/** The app's folders in `current` and `previous`. The app can point those anywhere, also to a folder whose files root would trust. */
function findLinkedReleases(name: string): readonly (string | null)[] {
  const state = realStateOf(name);
  return ['current', 'previous']
    .map((link) => realOf(appFolderOf(join(state, link))))
    .map((release) => (release !== null && isInside(release, state) ? release : null));
}

async function readConfig(
  call: Invocation,
  flags: StartFlags,
  name: string,
  folder: string,
  account: Account | null,
  node: string,
): Promise<ServiceConfig> {
  const resolved = await loadSettings({
    flags: new Map(Object.entries(flags)),
    // The service will not have the variables of this shell.
    environment: { LIMPET_SERVICE_NAME: name },
    folder,
    problems: call.problems,
    loader: loadAsUser(account, node, folder),
  });
  const { file } = resolved;
  return {
    ...resolved,
    app: file?.folder === folder ? file.app : undefined,
    isObeyed: file === null || !isOpenToApp(file.path, account),
  };
}
