import type { Stats } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { findUntrusted } from '@limpet/config';
import { printable } from '@limpet/core';
import { canWrite } from '../files/access.ts';
import { findOwnFiles, isInside, withSqliteParts } from '../files/app-files.ts';
import { looksLikeSqlite } from '../files/file-kinds.ts';
import { type Acl, withEntry } from '../machine/acl.ts';
import { type Changes, modeOf, realOf, statOf } from '../machine/changes.ts';
import { type Account, asUser, findAccount, runProgram } from '../machine/machine.ts';
import { editAcls, resolveSafely, setAccess } from '../machine/root-changes.ts';
import { readServices, realStateOf, type Service, stateFolderOf, userOf } from '../records/installed-services.ts';
import { findInnerServices, listUsedPaths } from './sites-apart.ts';

/* Closes a service's data and env files to all other users of the machine. */

const otherBits = 0o007;

const withoutOthers = ({ mode }: Stats) => ((mode & otherBits) === 0 ? null : { mode: mode & ~otherBits });

/** Whether every user of the machine can read the path, which has no links. */
const isPublic = (path: string): boolean =>
  (modeOf(path) & 0o4) !== 0 && foldersFrom(dirname(path)).every((folder) => (modeOf(folder) & 0o1) !== 0);

/** Whether every user can read the service's own folder, as under the unit of 4.0.0. */
export const hasPublicState = (name: string): boolean => isPublic(realOf(stateFolderOf(name)) ?? '');

/** Only an install closes a service, because an upgrade does not rewrite the unit. */
export const warnOfPublicState = (name: string): readonly string[] =>
  hasPublicState(name)
    ? [
        `warning: all users can read ${stateFolderOf(name)}. To make the data of ${name} private, run: limpet service install --service ${name}`,
      ]
    : [];

/** Call it when systemd has loaded the unit. `folder` has no links. `data` is what the app writes, and `envFiles` what its settings name. */
export function closeToOthers(
  plan: Service,
  folder: string,
  { data, envFiles }: Record<'data' | 'envFiles', readonly string[]>,
  account: Account,
  changes: Changes,
): void {
  const closed = closeState(plan, changes) ? [stateFolderOf(plan.name)] : [];
  const inFolder = (path: string): string => join(folder, path);
  const found = asUser(account, () => findOwnFiles(folder, []));
  // An app that owns its folder writes there without --writable.
  const written = found.data
    .map(inFolder)
    .filter((path) => (statOf(path)?.isDirectory() || looksLikeSqlite(path)) && canWrite(account, path));
  const inner = findInnerServices(folder);
  const paths = [
    ...[...data.map(inFolder), ...written].flatMap(withSqliteParts),
    ...[...found.envFiles.map(inFolder), ...envFiles].filter((path) => statOf(realOf(path) ?? '')?.isFile()),
  ].filter((path) => !inner.some((one) => isInside(path, one)));
  for (const path of new Set(paths)) {
    const real = realOf(path);
    if (real === null || isInside(real, realStateOf(plan.name))) continue;
    const isOwn = real !== folder && isInside(real, folder) && resolveSafely(path) === real;
    const wasOpen = (modeOf(real) & otherBits) !== 0;
    if (isOwn) closePath(real, [account, ...findOtherUsers(plan, folder, real)], changes);
    if (wasOpen && (modeOf(real) & otherBits) === 0) closed.push(relative(folder, real));
    else if (isPublic(real))
      changes.say(printable(`warning: all users can read ${path}. ${explain(real, isOwn, account)}`));
  }
  if (closed.length > 0) changes.say(printable(`made private: ${closed.join(', ')}`));
  for (const { name } of readServices())
    if (name !== plan.name) for (const line of warnOfPublicState(name)) changes.say(line);
}

/** systemd sets the mode of this folder at each start, so the unit decides. The owner may have changed it. */
function closeState({ name }: Service, changes: Changes): boolean {
  const shown = runProgram(['systemctl', 'show', '--value', '-p', 'StateDirectoryMode', `${name}.service`]);
  const allowed = Number.parseInt(shown, 8) & otherBits;
  if ((allowed & 0o4) !== 0)
    changes.say(
      `warning: all users can read ${stateFolderOf(name)}. To make it private, set StateDirectoryMode=0750 with systemctl edit ${name}`,
    );
  return allowed === 0 && setAccess(realStateOf(name), withoutOthers, changes);
}

/** The users of the other services that have the same folder, or whose flags name the path. */
const findOtherUsers = (plan: Service, folder: string, path: string): readonly Account[] =>
  readServices()
    .filter((one) => one.name !== plan.name && (realOf(one.folder) === folder || listUsedPaths(one).includes(path)))
    .flatMap((one) => findAccount(userOf(one)) ?? []);

/** Each of the `users` keeps its rights, through an ACL entry unless it owns the path. */
function closePath(path: string, users: readonly Account[], changes: Changes): void {
  const guests = users.filter(({ uid }) => uid !== 0 && uid !== statOf(path)?.uid);
  const edit = (acl: Acl, _: string, stat: Stats): Acl =>
    new Map(guests.reduce((sum, user) => withEntry(sum, stat, user), acl)).set('other:', 0);
  if (guests.length === 0) setAccess(path, withoutOthers, changes);
  else editAcls([path], edit, changes);
}

function explain(path: string, isOwn: boolean, { name }: Account): string {
  // Advice for root must not name a path that another user can turn into a link.
  if (isOwn && findUntrusted(dirname(path)) !== null)
    return 'Limpet changes nothing there as root: have its owner make it private with chmod o=';
  const cause = isOwn ? 'cannot set an ACL there' : "does not change permissions outside the app's folder";
  return `Limpet ${cause}: use chgrp and chmod so that only the user ${name} can read it`;
}
