import { readdirSync, type Stats } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { findUntrusted } from '@limpet/config';
import { printable } from '@limpet/core';
import { canWrite, may } from './access.ts';
import { findOwnFiles, isInside, withSqliteParts } from './app-files.ts';
import { Changes, modeOf, realOf, statOf } from './changes.ts';
import { type ClosedFile, findClosedByInstall, recordClosed } from './closed-list.ts';
import { looksLikeSqlite } from './file-kinds.ts';
import { readServices, type Service, stateFolderOf, userOf } from './installed-services.ts';
import { type Account, asUser, findAccount, runProgram, tryProgram } from './machine.ts';
import { resolveSafely, setAccess } from './root-changes.ts';

/* Closes a service's data and secrets to the machine's other users, among whom are the users of other services. */

const otherBits = 0o007;
/** Configuration files that count even if no flag names them. */
const configPattern = /^(?:\.npmrc|(?:limpet|ecosystem)\.config\..+)$/;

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

/** The real folders of the services that lie below `folder`, as the members of a workspace do. Their files are not this service's. */
export const findInnerServices = (folder: string): readonly string[] =>
  readServices()
    .flatMap((service) => realOf(service.folder) ?? [])
    .filter((inner) => inner !== folder && isInside(inner, folder));

/** Whether a change of the file's group takes access from nobody: the group may do nothing, or has only the file's owner. */
function hasIdleGroup({ uid, gid, mode }: Stats): boolean {
  const owner = findAccount(String(uid));
  return (mode & 0o070) === 0 || owner === null || (owner.gid === gid && owner.hasOwnGroup);
}

const hasAccessList = (path: string): boolean => /^\S{10}\+/.test(tryProgram(['ls', '-ld', path]).output);

/** The files in an app's folder that installs close. */
export class ClosedFiles {
  readonly #plan: Service;
  readonly #account: Account;
  readonly #changes: Changes;
  readonly #folder: string;
  readonly #state: string;
  readonly #byInstall: ClosedFile[];

  /** `folder` and `state` have no links. Call it before the install changes any mode. */
  constructor(plan: Service, account: Account, changes: Changes, folder: string, state: string) {
    [this.#plan, this.#account, this.#changes, this.#folder, this.#state] = [plan, account, changes, folder, state];
    this.#byInstall = [...findClosedByInstall(account, state, folder)];
  }

  /** Whether a person has closed the path, which marks it as the server's own. What an install has closed does not count. */
  isPrivate(path: string): boolean {
    const isByInstall = this.#byInstall.some((file) => file.isCertain && file.path === path);
    return !isByInstall && ((statOf(join(this.#folder, path))?.mode ?? 0o4) & 0o4) === 0;
  }

  /**
   * Call it when systemd has loaded the unit. `data` is what the app writes, relative to its folder, and `secrets` has the absolute paths of
   * the files that its settings name.
   */
  close(data: readonly string[], secrets: readonly string[]): void {
    const [account, changes, folder] = [this.#account, this.#changes, this.#folder];
    const closed = this.#closeState() ? [stateFolderOf(this.#plan.name)] : [];
    for (const path of this.#findPaths(data, secrets)) {
      const real = realOf(path);
      if (real === null || isInside(real, this.#state) || (modeOf(real) & otherBits) === 0) continue;
      const other = this.#findOtherUser(real);
      const isOwn = real !== folder && isInside(real, folder) && resolveSafely(path) === real;
      if (isOwn && other === undefined && this.#closePath(real)) {
        closed.push(relative(folder, real));
        this.#byInstall.push({ path: relative(folder, real), isCertain: true });
      } else if (isPublic(real))
        changes.say(printable(`warning: all users can read ${path}${this.#explain(real, isOwn, other)}`));
    }
    if (closed.length > 0) changes.say(printable(`made private: ${closed.join(', ')}`));
    // A recorded file fails the app's start if it is unreadable, which must not happen because of a file that a person has closed.
    const files = this.#byInstall.filter(({ path, isCertain }) => isCertain || may(account, '-r', join(folder, path)));
    asUser(account, () => recordClosed(this.#state, folder, files, changes));
    for (const { name } of readServices())
      if (name !== this.#plan.name) for (const line of warnOfPublicState(name)) changes.say(line);
  }

  /** systemd sets the mode of this folder at each start, so the unit decides. The owner may have changed it. */
  #closeState(): boolean {
    const { name } = this.#plan;
    const shown = runProgram(['systemctl', 'show', '--value', '-p', 'StateDirectoryMode', `${name}.service`]);
    const allowed = Number.parseInt(shown, 8) & otherBits;
    if ((allowed & 0o4) !== 0)
      this.#changes.say(
        `warning: all users can read ${stateFolderOf(name)}. To make it private, set StateDirectoryMode=0750 with systemctl edit ${name}`,
      );
    const choose = ({ mode }: Stats) => ((mode & otherBits) === 0 ? null : { mode: mode & ~otherBits });
    return allowed === 0 && setAccess(this.#state, choose, this.#changes);
  }

  #findPaths(data: readonly string[], secrets: readonly string[]): ReadonlySet<string> {
    const folder = this.#folder;
    const inFolder = (path: string): string => join(folder, path);
    const found = asUser(this.#account, () => findOwnFiles(folder, []));
    // An app that owns its folder writes there without --writable.
    const written = found.data
      .map(inFolder)
      .filter((path) => (statOf(path)?.isDirectory() || looksLikeSqlite(path)) && canWrite(this.#account, path));
    const configs = readdirSync(folder).filter((name) => configPattern.test(name));
    const inner = findInnerServices(folder);
    const all = [
      ...[...data.map(inFolder), ...written].flatMap(withSqliteParts),
      ...[...[...found.envFiles, ...configs].map(inFolder), ...secrets].filter((path) =>
        statOf(realOf(path) ?? '')?.isFile(),
      ),
    ];
    return new Set(all.filter((path) => !inner.some((one) => isInside(path, one))));
  }

  /** A service of another user that has the same folder, or whose flags name the file. */
  #findOtherUser(real: string): Service | undefined {
    const names = ({ folder, start }: Service): boolean =>
      Object.values(start.flags).some((values) => values.some((value) => realOf(resolve(folder, value)) === real));
    return readServices()
      .filter((one) => one.name !== this.#plan.name && userOf(one) !== this.#account.name)
      .find((one) => realOf(one.folder) === this.#folder || names(one));
  }

  /** Returns false, and changes nothing, if the app or a group would lose access, or if root must not change the path. */
  #closePath(real: string): boolean {
    const { name, uid, gid, groups } = this.#account;
    const hasList = hasAccessList(real);
    const choose = (stat: Stats) => {
      const mode = stat.mode & ~otherBits;
      if (uid === 0 || stat.uid === uid || groups.includes(stat.gid) || hasList) return { mode };
      // The app has had the rights of all users. Its group gets these, unless that is a common group such as `users`.
      const canRegroup = hasIdleGroup(stat) && runProgram(['id', '-gn', name]) === name;
      return canRegroup ? { gid, mode: (mode & ~0o070) | ((stat.mode & otherBits) << 3) } : null;
    };
    const step = new Changes();
    if (!setAccess(real, choose, step)) return false;
    const isUsable = !hasList || may(this.#account, '-r', real);
    if (isUsable) this.#changes.onUndo(() => step.undo());
    else step.undo();
    return isUsable;
  }

  /** The rest of the warning about a path that stays open. */
  #explain(path: string, isOwn: boolean, other: Service | undefined): string {
    const { name } = this.#account;
    if (!isOwn)
      return `. Limpet does not change permissions outside the app's folder: use chgrp and chmod so that only the user ${name} can read it`;
    if (other !== undefined) return `, which the service ${other.name} uses too: give each service a copy of its own`;
    // Advice for root must not name a path that another user can turn into a link.
    if (findUntrusted(dirname(path)) !== null)
      return `. Limpet changes nothing there as root: have its owner make it private with chmod o=`;
    const rights = statOf(path)?.isDirectory() ? 'rwx' : 'r';
    return `. Limpet cannot make it private without locking out its group or the app. Run ${formatCommand(['setfacl', '-m', `u:${name}:${rights}`, path])}, and then the install again`;
  }
}
