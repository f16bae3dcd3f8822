import { readConfiguredApp } from '@limpet/cli-base/line/flag-values';
import { printable } from '@limpet/core';
import type { Service } from '../records/installed-services.ts';
import { appFolderOf } from '../releases/release-record.ts';

export const namesNoApp = 'has no configuration file with an "app", such as app: server.js in limpet.config.yaml';

/** The flag with which a command in a release finds the service's configuration file, if the service has that flag. */
export const configFlagsOf = (service: Service | undefined): ReadonlyMap<string, readonly string[]> =>
  new Map(Object.entries(service?.start.flags ?? {}).filter(([flag]) => flag === '--config'));

/**
 * The arguments of `limpet deploy` for this release, of which the first is the app. `given` are those of the hook or the service. If they
 * name no app, the release's configuration file does. Null if that names none either.
 */
export async function readDeployWords(
  given: readonly string[],
  release: string,
  service: Service | undefined,
): Promise<readonly string[] | null> {
  if (given.length > 0 && given[0] !== '--') return given;
  const flags = configFlagsOf(service);
  const app = await readConfiguredApp({ flags, folder: appFolderOf(release) });
  return app === undefined ? null : [app, ...[...flags].map(([flag, [file]]) => `${flag}=${file}`), ...given];
}

/** A warning if the push changes the `app` of the configuration file although the hook names an app, which then counts. */
export async function warnOfIgnoredApp(
  [named = '--']: readonly string[],
  release: string,
  { current, service }: { readonly current: string; readonly service: Service | undefined },
): Promise<string | null> {
  if (named === '--') return null;
  const read = (one: string) =>
    readConfiguredApp({ flags: configFlagsOf(service), folder: appFolderOf(one) }).catch(() => undefined);
  const [before, pushed] = [await read(current), await read(release)];
  if (pushed === undefined || pushed === before || pushed === named) return null;
  const remedy =
    service === undefined
      ? 'remove that name from the hook'
      : `run limpet service install --service ${service.name} while the current and the previous release both have "app: ${named}"`;
  return printable(
    `warning: the pushed "app: ${pushed}" is ignored, because the hook starts ${named}. To let each release name its app, ${remedy}.`,
  );
}
