import { statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { parseStaticFolder } from '@limpet/config';
import { attempt, printable } from '@limpet/core';
import { readAcl } from '../files/access.ts';
import { askClone, isInside } from '../files/app-files.ts';
import { type Acl, type AclUser, enter, rightsOf, withEntry, withoutEntry } from '../machine/acl.ts';
import { Changes, realOf, statOf } from '../machine/changes.ts';
import { serviceError, tryProgram } from '../machine/machine.ts';
import { editAcls, resolveSafely } from '../machine/root-changes.ts';
import { readServices, recordsFolder, type Service, stateFolderOf, userOf } from '../records/installed-services.ts';

/*
 * One rule keeps the sites of a server apart: an ACL on each site's top folder denies the users that Limpet has created for the other
 * sites. It covers whatever the folder has or gets, and changes nothing for the owner or for any other user.
 */

interface SiteUser extends AclUser {
  readonly name: string;
}

/** Every service needs these. */
const commonPaths = [recordsFolder, '/tmp', '/usr/bin', '/var/lib'];

/** The top of the git checkout that tracks files in `folder`, or else `folder`, which has no links. */
export function findTopFolder(folder: string): string {
  // Anybody can create `.git` in a folder such as /tmp.
  const top = foldersFrom(folder).find((one) =>
    attempt(() => statOf(join(one, '.git'))?.uid === statSync(one).uid, false),
  );
  if (top === undefined || top === folder || commonPaths.some((path) => isInside(path, top))) return folder;
  return askClone(top, ['ls-files', '-z', '--', folder])?.length === 0 ? folder : top;
}

/** The real folders of the services that lie below `folder`, as the members of a workspace do. Their files are not this service's. */
export const findInnerServices = (folder: string): readonly string[] =>
  readServices()
    .flatMap((service) => realOf(service.folder) ?? [])
    .filter((inner) => inner !== folder && isInside(inner, folder));

/** What root's record says that a service uses: its folder, its programs, and whatever its arguments name. */
export function listUsedPaths({ name, folder, node, command, runDir, start }: Service): readonly string[] {
  const words = [...start.words, ...start.rest, ...Object.values(start.flags).flat()];
  const named = words.flatMap((word) => [word, ...word.split(',')]).map((word) => parseStaticFolder(word).folder);
  const paths = [folder, node, command, runDir, stateFolderOf(name), ...named.map((word) => resolve(folder, word))];
  return [...commonPaths, ...paths.flatMap((path) => [path, resolveSafely(path) ?? path])];
}

function findUsers(names: readonly string[]): readonly SiteUser[] {
  if (names.length === 0) return [];
  const { output } = tryProgram(['getent', 'passwd', '--', ...new Set(names)]);
  const lines = [...output.matchAll(/^([^:\n]+):[^:\n]*:(\d+):(\d+):/gm)];
  return lines.map(([, name = '', uid, gid]) => ({ name, uid: Number(uid), groups: [Number(gid)] }));
}

/** The users that Limpet has created for other sites: those that the top folder keeps out, and those whose services need it. */
function sortNeighbours(site: Service, top: string, services: readonly Service[]) {
  const users = findUsers(
    services.flatMap(({ name, user }) => (user === undefined && name !== userOf(site) ? name : [])),
  );
  const needsFolder = ({ name }: SiteUser): boolean =>
    services.some((one) => userOf(one) === name && listUsedPaths(one).some((path) => isInside(path, top)));
  const { outside = [], inside = [] } = Object.groupBy(users, (user) => (needsFolder(user) ? 'inside' : 'outside'));
  return { outside, inside };
}

/** Those of the users whom no folder on the way to `folder` stops. */
function findIntruders(folder: string, users: readonly SiteUser[]): readonly string[] {
  if (users.length === 0) return [];
  const way = foldersFrom(folder).map((one) => ({ acl: readAcl(one), stat: statSync(one) }));
  return users
    .filter((user) => way.every(({ acl, stat }) => (rightsOf(acl, stat, user) & enter) !== 0))
    .map(({ name }) => name);
}

/** Writes the rule of every site, including that of `plan`, whose user must exist. Throws LIMPET_SERVICE if a folder stays open. */
export function keepSitesApart(plan: Service, changes: Changes): void {
  const services = [...readServices().filter(({ name }) => name !== plan.name), plan];
  for (const site of services) {
    const folder = resolveSafely(site.folder);
    if (folder === null) continue;
    const top = findTopFolder(folder);
    const { outside, inside } = sortNeighbours(site, top, services);
    const own = findUsers([userOf(site)]).filter(({ uid }) => uid !== 0);
    // The site's user may have had another site, or has the number of a deleted user.
    const denied = [...inside, ...own].filter(({ uid }) => readAcl(top).get(`user:${uid}`) === 0);
    if (outside.length + denied.length === 0) continue;
    const edit = (acl: Acl): Acl => {
      const open = denied.reduce(withoutEntry, acl);
      const withOwn = own.reduce(
        (sum, user) => withEntry(sum, statSync(top), { ...user, groups: groupsOf(user) }),
        open,
      );
      return new Map([...withOwn, ...outside.map(({ uid }) => [`user:${uid}`, 0] as const)]);
    };
    const before = findIntruders(folder, outside);
    editAcls([top], edit, changes, { grantsNothing: true });
    const intruders = findIntruders(folder, outside).join(', ');
    if (intruders !== '') {
      const close = formatCommand(['chmod', 'g+rx,o=', top]);
      // A new site has no user yet, and its next install gives that user's group the folder.
      const isRunning = readServices().some(({ name }) => name === site.name);
      const remedy = isRunning ? `${formatCommand(['chgrp', userOf(site), top])} && ${close}` : close;
      throw serviceError(
        printable(
          `other sites (${intruders}) could read the files of ${site.name}, because Limpet cannot set an ACL on ${top}. To close that folder to all other users, run: ${remedy}`,
        ),
      );
    }
    if (before.length > 0) changes.say(printable(`closed ${top} to other sites (${before.join(', ')})`));
  }
}

/** Call it when the service's record is gone. The next user of the machine may get the number of this one. */
export function forgetSiteUser(gone: Service): void {
  const services = readServices();
  if (gone.user !== undefined) return;
  for (const user of findUsers([gone.name])) {
    const tops = services.flatMap(({ folder }) => resolveSafely(folder) ?? []).map(findTopFolder);
    const closed = tops.filter((top) => readAcl(top).get(`user:${user.uid}`) === 0);
    editAcls(closed, (acl) => withoutEntry(acl, user), new Changes(), { grantsNothing: true });
  }
}

const groupsOf = ({ name }: SiteUser): readonly number[] =>
  tryProgram(['id', '-G', name]).output.split(' ').map(Number);

/** For the status. A `chmod 705`, a copy or a restore can remove the rule, and only an install writes it. */
export function warnOfOpenFolder(site: Service | undefined): readonly string[] {
  const folder = site && realOf(site.folder);
  const services = readServices();
  if (!site || !folder || services.length < 2) return [];
  const intruders = findIntruders(folder, sortNeighbours(site, findTopFolder(folder), services).outside);
  if (intruders.length === 0) return [];
  return [
    printable(
      `warning: other sites (${intruders.join(', ')}) can read ${site.folder}. To keep the sites apart, run: limpet service install --service ${site.name}`,
    ),
  ];
}
