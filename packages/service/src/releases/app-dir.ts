import { existsSync } from 'node:fs';
import { join, normalize } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { realOf } from '../machine/changes.ts';

/* The place of an app in its repository, such as `apps/api`. It is empty for an app at the top. */

/** Whether the path leads down from the top, and systemd can work in it. */
export const isAppDir = (path: string): boolean =>
  path.split('/').every((name) => !/^(?:\.{0,2}|\.git)$|[\p{Cc}\\]|\s$/u.test(name));

/** Undefined without `--app-dir`. Throws LIMPET_USAGE. */
export function readAppDir({ flags }: Pick<Invocation, 'flags'>): string | undefined {
  const [text] = flags.get('--app-dir') ?? [];
  if (text === undefined) return undefined;
  const path = normalize(text).replace(/(?<=.)\/$/, '');
  // An empty text may come from a variable that is not set.
  if (path === '.' && text !== '') return '';
  if (!isAppDir(path))
    throw usageError(
      "--app-dir takes the path of the app's folder in the repository, such as apps/api, or . for its top",
    );
  return path;
}

/** The app's folder below `top`, and the folders above it, of which `top` is the last. */
export const foldersUpTo = (top: string, appDir: string): readonly string[] =>
  foldersFrom(appDir || '.').map((folder) => join(top, folder));

/**
 * The top of the repository's checkout or copy, of which `folder` is `appDir`. If only the app was copied to the server, this is the app's
 * own folder: /srv is no project, although it may have the folder `server`.
 */
export function findProjectTop({ folder, appDir }: { readonly folder: string; readonly appDir?: string }): string {
  const real = realOf(folder) ?? folder;
  if (appDir === undefined || !real.endsWith(`/${appDir}`)) return real;
  const top = real.slice(0, -appDir.length - 1);
  return ['.git', '.gitignore', 'package.json'].some((name) => top !== '' && existsSync(join(top, name))) ? top : real;
}
