import { planPools, type Settings } from '@limpet/config';
import { resolveApp } from '../../base/app/app-command.ts';
import { type Invocation, usageError } from '../../base/line/command.ts';
import type { Service } from '../installed-services.ts';
import { commandIn } from './choose-limpet.ts';
import type { Place } from './choose-place.ts';
import type { ServiceConfig } from './read-config.ts';

/** The words of `limpet start` that name the app. */
export type AppWords = Pick<Service['start'], 'words' | 'rest'>;

const hasApp = ({ words, rest }: AppWords): boolean => words.length + rest.length > 0;

export function chooseApp(typed: AppWords, { file, settings }: ServiceConfig, { folder }: Place): AppWords {
  // The deploy hook needs the app's name, relative to the service's folder.
  const words =
    typed.words.length === 0 && file?.app !== undefined && file.folder === folder ? [file.app] : typed.words;
  const app = { words, rest: typed.rest };
  if (!hasApp(app) && planPools(settings).length === 0)
    throw usageError(
      "limpet service install needs a file: run it in the app's folder, as limpet service install app.js. To change an installed service from here, name it with --service",
    );
  return app;
}

export function assertFitsReleases(
  call: Invocation,
  { folder, hasReleases }: Place,
  app: AppWords,
  settings: Settings,
): void {
  if (hasReleases && !(hasApp(app) && commandIn(folder) !== null))
    throw usageError('--git needs an app that depends on Limpet: run npm install with its tarball in this folder');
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
