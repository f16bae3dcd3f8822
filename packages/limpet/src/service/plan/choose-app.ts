import { planPools, type Settings } from '@limpet/config';
import { resolveApp } from '../../base/app/app-command.ts';
import { type Invocation, usageError } from '../../base/line/command.ts';
import type { Service } from '../installed-services.ts';
import type { Place } from './choose-place.ts';
import type { ServiceConfig, ServiceConfigs } from './read-config.ts';

/** The words of `limpet start` that name the app. */
export type AppWords = Pick<Service['start'], 'words' | 'rest' | 'isAppInRelease'>;

const hasApp = ({ words, rest, isAppInRelease }: AppWords): boolean =>
  isAppInRelease === true || words.length + rest.length > 0;

export function chooseApp(typed: AppWords, { served, isAppInReleases }: ServiceConfigs): AppWords {
  const words = typed.words.length === 0 && served.app !== undefined ? [served.app] : typed.words;
  // Words that only repeat the file would keep a push from changing it.
  const isRepeated = words.join(' ') === served.app;
  if (isRepeated && (isAppInReleases || typed.isAppInRelease))
    return { words: [], rest: typed.rest, isAppInRelease: true };
  const app = { words, rest: typed.rest };
  if (!hasApp(app) && planPools(served.settings).length === 0)
    throw usageError(
      "limpet service install needs a file: run it in the app's folder, as limpet service install app.js. To change an installed service from here, name it with --service",
    );
  return app;
}

/** The app as it is named in the app's folder, which the pushes may have left behind. */
export const appInFolder = (app: AppWords, config: ServiceConfig): AppWords =>
  app.isAppInRelease ? { words: config.app === undefined ? [] : [config.app], rest: [] } : app;

export function assertFitsReleases(call: Invocation, { hasReleases }: Place, app: AppWords, settings: Settings): void {
  if (hasReleases && !hasApp(app)) throw usageError('--git needs an app: name its file or its command');
  if (hasReleases && !settings.asIs && app.words.some((word) => word.startsWith('/')))
    throw usageError('with --git, each release has its own folder: name the app relative to this one');
  if (!hasReleases && call.flags.has('--shared'))
    throw usageError('--shared is for the releases of --git. To let the app write a path, use --writable');
}

/** Null if there is none: `limpet check` says why. */
export function findAppFile(app: AppWords, folder: string, settings: Settings): string | null {
  if (!hasApp(app)) return null;
  try {
    return resolveApp({ words: app.words, rest: app.rest, folder, environment: {} }, settings).file;
  } catch {
    return null;
  }
}
