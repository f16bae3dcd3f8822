import { realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { parseStaticFolder } from '@limpet/config';
import type { NamedFiles } from '../files/app-files.ts';
import { isInside, pathBelow } from '../files/app-files.ts';
import { httpsFolderOf } from '../https/domains.ts';
import { realOf } from '../machine/changes.ts';
import { type Account, asUser } from '../machine/machine.ts';
import type { Service } from '../records/installed-services.ts';
import { isAppCode, isInPackage, isListable } from '../releases/shared-files.ts';
import { type AppWords, findAppFile } from './choose-app.ts';
import type { Place } from './choose-place.ts';
import { skipNextOutput } from './next-paths.ts';
import type { ServiceConfig } from './read-config.ts';

/* The paths that the app may write, that its releases share, and that its settings name. */

export function choosePaths(
  call: Invocation,
  installed: Service | undefined,
  place: Place,
  app: AppWords,
  config: ServiceConfig,
  account: Account | null,
): { readonly paths: Pick<Service, 'writable' | 'shared'>; readonly named: NamedFiles } {
  const real = realpathSync(place.folder);
  const appFile = asUser(account, () => findAppFile(app, real, config.settings));
  const pathsOf = (flag: string): readonly string[] =>
    (call.flags.get(flag) ?? []).map((path) => readOwnPath(flag, path, place.folder, appFile));
  const isWanted = skipNextOutput(place, installed, account, call.screen.err);
  const writable = [...new Set([...(installed?.writable ?? []), ...pathsOf('--writable')])].filter(isWanted);
  const named = { shared: pathsOf('--shared').filter(isWanted), ...findNamedFiles(config, place) };
  const shared = [...new Set([...(installed?.shared ?? []), ...named.shared])].filter(isWanted);
  return { paths: { ...(writable.length > 0 && { writable }), ...(shared.length > 0 && { shared }) }, named };
}

/** A path of `--writable` or `--shared`, relative to the app's folder. */
function readOwnPath(flag: string, text: string, folder: string, appFile: string | null): string {
  const real = realpathSync(folder);
  const whole = resolve(folder, text);
  const path = whole === folder || whole === real ? '.' : (pathBelow(folder, whole) ?? pathBelow(real, whole));
  if (path === null)
    throw usageError(
      `${flag} takes a path in ${folder}. To let the app write ${whole}, make the app's user its owner with chown -R`,
    );
  if (!isListable(path)) throw usageError(`${flag} cannot take ${JSON.stringify(text)}: rename it`);
  const isCode =
    isAppCode(path) ||
    (appFile !== null && isInside(appFile, join(real, path))) ||
    (flag === '--writable' && (isInPackage(path) || /^limpet\.config\./i.test(path)));
  if (isCode)
    throw usageError(
      `${flag} ${text} would include the app's code: name only its own files and folders, such as uploads or app.db`,
    );
  return path;
}

/** Root opens a file outside the app's folder only if a flag names it. */
function findNamedFiles(
  { settings, origins, file, isObeyed }: ServiceConfig,
  { name, folder }: Place,
): Omit<NamedFiles, 'shared'> {
  const options = ['config', 'envFile', 'secretFile', 'tlsCert', 'tlsKey', 'upstreamCa', 'errorPages'] as const;
  const all = options.flatMap((option) =>
    [option === 'config' ? (file?.path ?? null) : settings[option]]
      .flat()
      .flatMap((path) =>
        path === null || isInside(path, httpsFolderOf(name)) ? [] : [{ option, path, inside: pathBelow(folder, path) }],
      ),
  );
  const files = all.filter(({ option, inside }) => inside !== null || origins[option] === 'flag');
  const secret = files.find(({ option }) => option === 'secretFile');
  const isConfirmed = (path: string): boolean =>
    origins.secretFile === 'flag' || (isObeyed && isInside(realOf(path) ?? '', realpathSync(folder)));
  return {
    inside: files.flatMap(({ inside }) => inside ?? []),
    outside: files.flatMap(({ path, inside }) => (inside === null ? path : [])),
    allOutside: all.flatMap(({ path, inside }) => (inside === null ? path : [])),
    envFiles: settings.envFile,
    served: settings.static.flatMap((text) => {
      const [top, served] = [folder, parseStaticFolder(text).folder].map((path) => realOf(path) ?? path) as [
        string,
        string,
      ];
      return isInside(top, served) ? '.' : (pathBelow(top, served) ?? pathBelow(folder, served) ?? []);
    }),
    secretFile: secret === undefined ? null : { path: secret.path, isConfirmed: isConfirmed(secret.path) },
  };
}
