import { type ConfigFile, loadSettings, options, type ResolvedOptions } from '@limpet/config';
import { type Invocation, usageError } from '../../base/line/command.ts';
import type { Account } from '../machine.ts';
import { isOpenToApp, loadAsUser } from '../read-settings.ts';
import type { StartFlags } from './choose-flags.ts';
import type { Place } from './choose-place.ts';

export interface ServiceConfig extends ResolvedOptions {
  readonly file: ConfigFile | null;
  /** Whether the app cannot have changed the configuration file. */
  readonly isObeyed: boolean;
}

/** Resolves the settings that the service will have, from its flags and its configuration file. */
export async function readConfig(
  call: Invocation,
  flags: StartFlags,
  { name, folder }: Place,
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
  if (call.flags.has('--job') && file !== null && options.job.reader.read(file.values.job, folder)?.length)
    throw usageError(`--job would hide the jobs of ${file.path}: add the job there, and run limpet reload`);
  return { ...resolved, isObeyed: file === null || !isOpenToApp(file.path, account) };
}
