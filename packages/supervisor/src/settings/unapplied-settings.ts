import { dirname } from 'node:path';
import type { Config, ReleaseLink } from '@limpet/config';
import type { OptionDifference } from '../base/events.ts';
import type { Keys } from './keys.ts';
import { compareRecorded, type RecordedOptions, recordOptions } from './recorded-options.ts';

/** A deploy applies these by itself. */
const deployed: readonly string[] = ['app', 'arguments', 'environment', 'folder', 'job'];

/** Names each path in a release through the link, so that the same setting is equal in all releases. */
function throughLink(recorded: RecordedOptions, { link, folder }: ReleaseLink): RecordedOptions {
  const inJson = (path: string): string => JSON.stringify(path).slice(1, -1);
  const anyRelease = new RegExp(`${RegExp.escape(inJson(dirname(folder)))}/[^/"]+`, 'g');
  return JSON.parse(JSON.stringify(recorded).replaceAll(anyRelease, () => inJson(link)));
}

/** The settings in which `given`, the configuration of a release that has been deployed, differs from the `running` cluster. */
export function findUnapplied(
  running: Config,
  inEffect: RecordedOptions,
  given: Config,
  keys: Keys,
): readonly OptionDifference[] {
  const release = given.app?.release;
  if (release === undefined) return [];
  const prepare = (recorded: RecordedOptions, { app, secretFile }: Config): RecordedOptions =>
    // The flags for Node in the app's own command come with a deploy too.
    throughLink({ ...recorded, ...(app?.bare && { nodeArgs: app.bare.nodeArgs }), secrets: [secretFile] }, release);
  const differences = compareRecorded(prepare(inEffect, running), prepare(recordOptions(given, keys), given), 'reload');
  // A deploy reads the files of `envFile` again, but only if the cluster has some.
  const hasFirstEnvFile = running.envFile.length === 0 && given.envFile.length > 0;
  const envFile = { option: 'envFile', running: 'none', given: given.envFile.join(' '), takes: 'restart' } as const;
  return [
    ...differences
      .filter(({ option }) => !deployed.includes(option))
      .map((one) =>
        one.option === 'secrets' ? { ...one, option: 'secretFile', running: 'as it was', given: 'changed' } : one,
      ),
    ...(hasFirstEnvFile ? [envFile] : []),
  ];
}
