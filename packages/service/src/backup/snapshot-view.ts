import { chmodSync, chownSync, mkdirSync, readFileSync, type Stats, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { isInside } from '../files/app-files.ts';
import { statOf } from '../machine/changes.ts';
import { serviceError } from '../machine/machine.ts';
import { pin } from '../machine/root-changes.ts';
import { isLeftOut, type LeftOut } from './left-out.ts';
import { layout } from './manifest.ts';

/*
 * restic opens each file by its whole path, so a site that swaps a folder for a symlink could lead root to any file. So restic reads a view
 * in a mount namespace of its own, where the site's paths are mounted with `nosymfollow`. There the kernel follows no symlink.
 */

/** The kernel writes white space and backslashes as octal numbers. */
export const listMountPoints = (): readonly string[] =>
  readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .flatMap((line) => line.split(' ')[4] ?? [])
    .map((path) => path.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8))));

export const isMountPoint = (path: string): boolean => listMountPoints().includes(path);

/** A path may become a symlink just before its mount, so this checks afterwards that the mount has the file which root has opened. */
const mountFunction = `attach() {
  mount --no-canonicalize --bind -o ro,nosymfollow,nodev "$1" "$2"
  [ "$(stat -c %d:%i "$2")" = "$3" ] || { echo "Fatal: $1 was replaced when the backup began" >&2; exit 1; }
  findmnt --noheadings --output VFS-OPTIONS --mountpoint "$2" | grep -q nosymfollow ||
    { echo 'Fatal: mount lacks nosymfollow, which needs Linux 5.10 and util-linux 2.38' >&2; exit 1; }
}`;

/** The folders above a path get their owners and modes, with which a restore creates them. */
function makeFoldersAbove(files: string, path: string): void {
  const above = dirname(path);
  if (statOf(join(files, above)) !== undefined) return;
  makeFoldersAbove(files, above);
  const { uid, gid, mode } = statSync(above);
  mkdirSync(join(files, above));
  chownSync(join(files, above), uid, gid);
  chmodSync(join(files, above), mode & 0o7777);
}

/**
 * Makes the mount points in `view`, which only root can enter. Returns the lines for the shell that mount the paths there, and enter it.
 * They are valid as long as `open` is.
 */
export function prepareView(
  view: string,
  { roots, staged, leftOut }: { roots: readonly string[]; staged: string; leftOut: readonly LeftOut[] },
  open: DisposableStack,
): readonly string[] {
  const files = join(view, layout.files);
  const lines = [mountFunction];
  const attach = (path: string, target: string): Stats => {
    const pinned = pin(path, open);
    if (pinned === undefined) throw serviceError(`${path} was replaced when the backup began`);
    const { dev, ino } = statSync(pinned.name, { bigint: true });
    lines.push(formatCommand(['attach', path, target, `${dev}:${ino}`]));
    return pinned.stat;
  };
  mkdirSync(files);
  mkdirSync(join(view, layout.staged));
  attach(staged, join(view, layout.staged));
  for (const root of roots) {
    makeFoldersAbove(files, root);
    if (attach(root, files + root).isDirectory()) mkdirSync(files + root);
    else writeFileSync(files + root, '');
  }
  // Such as a disk for uploads. A recursive mount would not pass the options on.
  const inner = listMountPoints().filter(
    (path) => roots.some((root) => isInside(dirname(path), root)) && !isLeftOut(leftOut, path),
  );
  for (const path of new Set(inner.toSorted())) attach(path, files + path);
  return [...lines, formatCommand(['cd', view])];
}
