import { readlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { findUntrusted } from '@limpet/config';
import { giveTo } from '../files/access.ts';
import { listLinks } from '../files/app-files.ts';
import { type Changes, statOf } from '../machine/changes.ts';
import { type Account, accountOf, findAccount } from '../machine/machine.ts';
import { resolveSafely, setAccess } from '../machine/root-changes.ts';
import { realStateOf, type Service, stateFolderOf, userOf } from '../records/installed-services.ts';

/* A service's folder from the backup of another machine. The number of its owner means nobody here, or somebody else. */

/** Whether an earlier install has left a link in the app's folder, where only root can make one. */
const hasLinkToShared = ({ name, folder }: Service): boolean =>
  listLinks(folder).some((path) => {
    const link = join(folder, path);
    return findUntrusted(dirname(link)) === null && readlinkSync(link) === join(stateFolderOf(name), 'shared', path);
  });

/** The owner of the service's folder, if that is not its user, and root's record or root's links prove that it is the service's. */
export function findRestoredOwner(plan: Service, installed: Service | undefined): Account | null {
  const state = realStateOf(plan.name);
  const stat = statOf(state);
  if (stat === undefined || stat.uid === findAccount(userOf(plan))?.uid) return null;
  if (installed === undefined && !hasLinkToShared(plan)) return null;
  // tar makes the folder for root if the archive has only a part of it.
  const { uid, gid } = stat.uid === 0 ? (statOf(join(state, 'shared')) ?? stat) : stat;
  return { ...accountOf(uid), gid };
}

/** Gives the user what `owner` has in the service's folder, and in the writable folders of the app. */
export function adoptRestored(
  { name, folder, writable = [] }: Service,
  owner: Account,
  account: Account,
  changes: Changes,
): void {
  for (const path of writable) giveTo(account, join(resolveSafely(folder) ?? folder, path), changes, owner);
  giveTo(account, realStateOf(name), changes, owner);
  setAccess(realStateOf(name), () => ({ uid: account.uid, gid: account.gid }), changes);
  changes.say(`gave ${stateFolderOf(name)} to the user ${account.name}`);
}
