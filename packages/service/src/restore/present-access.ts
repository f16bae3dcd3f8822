import { chownSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { readMaintenance, runDirectoryAt } from '@limpet/supervisor';
import type { SnapshotManifest } from '../backup/manifest.ts';
import { readKeys } from '../backup/store-site.ts';
import { hasLinkAbove, isInside } from '../files/app-files.ts';
import { statOf } from '../machine/changes.ts';
import { asUser, findAccount } from '../machine/machine.ts';
import { resolveSafely } from '../machine/root-changes.ts';
import { findKeysFile } from '../records/account.ts';
import { type InstalledService, serviceAccountOf, userOf } from '../records/installed-services.ts';

/* A restore brings back data, and not access: the SSH keys and the maintenance record of the present service replace the snapshot's. */

export interface PresentAccess {
  readonly isInstalled: boolean;
  /** The text of each file by its real path, or null if the file must not exist. */
  readonly texts: Readonly<Record<string, string | null>>;
}

/** Null if the service is not in maintenance mode. */
export function readServiceMaintenance(service: InstalledService): object | null {
  const account = findAccount(userOf(service));
  return account && asUser(account, () => readMaintenance(runDirectoryAt(service.runDir)));
}

export function readPresentAccess({ service }: SnapshotManifest, present: InstalledService | undefined): PresentAccess {
  const account = serviceAccountOf(service);
  const [keys, maintenance] = [readKeys(account), present && readServiceMaintenance(present)];
  const texts = {
    // An uninstall leaves the keys.
    ...((present !== undefined || keys !== null) && { [withRealFolder(findKeysFile(account))]: keys }),
    ...(maintenance && { [withRealFolder(runDirectoryAt(service.runDir).maintenance)]: JSON.stringify(maintenance) }),
  };
  return { isInstalled: present !== undefined, texts };
}

const withRealFolder = (path: string): string =>
  join(resolveSafely(dirname(path)) ?? withRealFolder(dirname(path)), basename(path));

/** Changes the unpacked `files`, so that the snapshot's access is never in place. It follows no symlink. */
export function keepAccess({ service, paths }: SnapshotManifest, { texts }: PresentAccess, files: string): void {
  const { uid, gid } = serviceAccountOf(service);
  for (const [path, text] of Object.entries(texts)) {
    const top = paths.find((one) => one.isOwn && isInside(dirname(path), one.path))?.path;
    if (top === undefined || hasLinkAbove(files, top.slice(1))) continue;
    let place = files + top;
    for (const name of relative(top, path).split('/')) {
      if (!statOf(place)?.isDirectory()) {
        rmSync(place, { force: true });
        mkdirSync(place, 0o700);
        chownSync(place, uid, gid);
      }
      place = join(place, name);
    }
    rmSync(place, { recursive: true, force: true });
    if (text === null) continue;
    writeFileSync(place, text, { flag: 'wx', mode: 0o600 });
    chownSync(place, uid, gid);
  }
}
