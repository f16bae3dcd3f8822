import { normalize, resolve } from 'node:path';
import { resolveApp } from '@limpet/cli-base/app/app-command';
import { formatLine } from '@limpet/cli-base/app/as-is';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { parseStaticFolder, planPools, type Settings } from '@limpet/config';
import { attempt } from '@limpet/core';
import { isInside } from '../files/app-files.ts';
import { hasApp, type Service } from '../records/installed-services.ts';
import type { Place } from './choose-place.ts';
import type { ServiceConfig, ServiceConfigs } from './read-config.ts';

/** The words of `limpet start` that name the app. */
export type AppWords = Pick<Service['start'], 'words' | 'rest' | 'isAppInRelease'>;

export function chooseApp(typed: AppWords, { served, isAppInReleases }: ServiceConfigs): AppWords {
  // Only an app that runs as it is keeps its `--`. A push sees the stored words, but not an `asIs` in the configuration file.
  if (served.settings.asIs && typed.words.length > 1 && typed.rest.length > 0)
    return { words: [formatLine(typed)], rest: [] };
  const words = typed.words.length === 0 && served.app !== undefined ? [served.app] : typed.words;
  // Words that only repeat the file would keep a push from changing it.
  const isRepeated = words.join(' ') === served.app;
  if (isRepeated && (isAppInReleases || typed.isAppInRelease))
    return { words: [], rest: typed.rest, isAppInRelease: true };
  const app = { words, rest: typed.rest };
  if (!hasApp(app) && planPools(served.settings).length + served.settings.static.length === 0)
    throw usageError(
      "limpet service install needs a file: run it in the app's folder, as limpet service install app.js, or with --static public for a site of files. To change an installed service from here, name it with --service",
    );
  return app;
}

/** The app as it is named in the app's folder, which the pushes may have left behind. */
export const appInFolder = (app: AppWords, config: ServiceConfig): AppWords =>
  app.isAppInRelease ? { words: config.app === undefined ? [] : [config.app], rest: [] } : app;

export function assertFitsReleases(
  call: Invocation,
  { folder, hasReleases, appDir }: Place,
  app: AppWords,
  settings: Settings,
): void {
  if (hasReleases && !hasApp(app) && settings.static.length === 0)
    throw usageError('--git needs an app or files: name its file, its command, or a folder with --static');
  const served = (call.flags.get('--static') ?? []).flatMap((value) => value.split(',')).map(parseStaticFolder);
  if (hasReleases && served.some((one) => isInside(one.folder, folder)))
    throw usageError('with --git, each release has its own folder: name the folder of --static relative to this one');
  if (hasReleases && !settings.asIs && app.words.some((word) => word.startsWith('/')))
    throw usageError('with --git, each release has its own folder: name the app relative to this one');
  const above = call.flags.get('--env-file')?.find((path) => normalize(path).startsWith('../'));
  if (appDir !== undefined && above !== undefined)
    throw usageError(
      `releases share only the files in the app's folder: name ${above} by its whole path, ${resolve(folder, above)}`,
    );
  if (!hasReleases && call.flags.has('--shared'))
    throw usageError('--shared is for the releases of --git. To let the app write a path, use --writable');
}

/** Null if there is none: `limpet check` says why. */
export function findAppFile(app: AppWords, folder: string, settings: Settings): string | null {
  if (!hasApp(app)) return null;
  return attempt(() => resolveApp({ words: app.words, rest: app.rest, folder, environment: {} }, settings).file, null);
}
