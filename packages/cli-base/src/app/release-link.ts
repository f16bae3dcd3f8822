import { lstatSync, realpathSync } from 'node:fs';
import { basename, isAbsolute, join, relative, sep } from 'node:path';
import type { ReleaseLink } from '@limpet/config';
import { attempt } from '@limpet/core';
import { foldersFrom } from './app-file.ts';

/** Where a command runs. */
interface Shell {
  /** The working directory, in which the system has resolved all links. */
  readonly folder: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
}

const resolved = (path: string): string | null => attempt(() => realpathSync(path), null);

/** The working directory as the shell names it, with its links. */
export function logicalFolder({ folder, environment: { PWD } }: Shell): string {
  return PWD !== undefined && isAbsolute(PWD) && resolved(PWD) === folder ? PWD : folder;
}

/**
 * The link through which a program was named, such as `/srv/shop/current`: the innermost one above its file, or else above its working
 * directory. The links that package managers make in node_modules do not count.
 */
export function findReleaseLink(
  { file, cwd }: { readonly file: string; readonly cwd: string | null },
  shell: Shell,
): { readonly release?: ReleaseLink } {
  const logical = logicalFolder(shell);
  const asNamed = (path: string): string => {
    const inside = relative(shell.folder, path);
    return inside.split(sep)[0] === '..' ? path : join(logical, inside);
  };
  const above = [...foldersFrom(asNamed(file)).slice(1), ...(cwd === null ? [] : foldersFrom(asNamed(cwd)))];
  for (const link of above) {
    if (foldersFrom(link).some((folder) => basename(folder) === 'node_modules')) continue;
    const folder = lstatSync(link, { throwIfNoEntry: false })?.isSymbolicLink() ? resolved(link) : null;
    if (folder !== null) return { release: { link, folder } };
  }
  return {};
}

/** The path in the release that the link points to now. */
export function resolveLink(path: string, release: ReleaseLink | undefined): string {
  if (release === undefined) return path;
  const inside = relative(release.folder, path);
  return inside.split(sep)[0] === '..' ? path : join(resolved(release.link) ?? release.folder, inside);
}
