import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { isInCopy } from '../copies/limpet-copy.ts';
import { isInside } from '../files/app-files.ts';
import { type Account, findAccount, findNode, isRoot, systemPath } from '../machine/machine.ts';
import { findLoginNode, isLogin } from '../records/account.ts';
import { type InstalledService, type Service, userOf } from '../records/installed-services.ts';

/* As whom the service runs, and on which Node. */

/** Undefined for the service's own system user. */
export function chooseUser(
  { flags }: Invocation,
  name: string,
  installed: InstalledService | undefined,
): string | undefined {
  const [given] = flags.get('--user') ?? [];
  if (given === undefined) return installed?.user;
  const account = findAccount(given);
  if (account === null && given !== name)
    throw usageError(`there is no user "${given}": name an existing login, or leave out --user to get a system user`);
  return account === null || (account.name === name && !isLogin(account)) ? undefined : account.name;
}

/** The user as whom the app has run so far, or is to run. Null if that user does not exist yet, or if this is not root. */
export function findPresentAccount(
  name: string,
  user: string | undefined,
  installed: Service | undefined,
): Account | null {
  return isRoot() ? findAccount(installed === undefined ? (user ?? name) : userOf(installed)) : null;
}

/** The Node that runs this command. sudo and the launcher put another in place of a login's own, so then the login's counts. */
export function chooseNode({ flags }: Invocation, installed: InstalledService | undefined): string {
  const node = findNode();
  const isChosen = !isInCopy(node) && !systemPath.split(':').includes(dirname(node));
  const [user] = flags.get('--user') ?? [];
  const account = user === undefined || !isRoot() ? null : findAccount(user);
  // A Node in root's home is root's choice for itself.
  if (isChosen && !(account !== null && account.uid !== 0 && isInside(node, '/root'))) return node;
  const own = account === null ? null : findLoginNode(account);
  if (own !== null) return findNode(own);
  const isKept = installed !== undefined && (isInCopy(node) || (installed.user !== undefined && account === null));
  return isKept && existsSync(installed.node) ? installed.node : node;
}
