import { existsSync, realpathSync } from 'node:fs';
import { relative } from 'node:path';
import { domainsOf } from '../https/domains.ts';
import { statOf } from '../machine/changes.ts';
import { type Account, findAccount, runProgram, serviceError } from '../machine/machine.ts';
import { findRestoredOwner } from '../permissions/restored-folder.ts';
import { isLogin } from '../records/account.ts';
import {
  hasApp,
  type InstalledService,
  readServices,
  recordFileOf,
  sleeps,
  stateFolderOf,
  userOf,
} from '../records/installed-services.ts';
import { filesOf, type ServicePlan, unitsFolder } from '../systemd/service-files.ts';
import { isChangedByHand, isUnit } from './write-files.ts';

/* What an install refuses before it changes anything. */

/** The user who has run the service so far, if the plan has another. */
export function findFormerUser(plan: ServicePlan, installed: InstalledService | undefined): Account | null {
  const name = installed === undefined ? plan.name : userOf(installed);
  const account = name === userOf(plan) ? null : findAccount(name);
  const isOwner = account !== null && statOf(stateFolderOf(plan.name))?.uid === account.uid;
  return isOwner && (installed !== undefined || account.home === stateFolderOf(name)) ? account : null;
}

/** The name is also that of a user, a folder and two units, none of which may be somebody else's. */
export function assertNameIsFree(
  plan: ServicePlan,
  installed: InstalledService | undefined,
  former: Account | null,
): void {
  const { name } = plan;
  const refuse = (why: string) => serviceError(`${why}: choose another name with --name`);
  const other = readServices().find((one) => one.name === name);
  if (other !== undefined && installed === undefined) throw refuse(`${name} is the service of ${other.folder}`);
  const account = findAccount(userOf(plan));
  if (plan.user === undefined && account !== null && isLogin(account))
    throw serviceError(
      `${name} is a login: run the service as that user with --user ${name}, or choose another --name`,
    );
  const state = existsSync(stateFolderOf(name)) ? statOf(realpathSync(stateFolderOf(name))) : undefined;
  // Most folders in /var/lib are root's, so that proves nothing.
  const isOwn =
    former !== null ||
    findRestoredOwner(plan, installed) !== null ||
    (state?.uid === account?.uid && (account?.uid !== 0 || existsSync(plan.runDir)));
  if (state !== undefined && !isOwn)
    throw serviceError(
      `${stateFolderOf(name)} belongs to another user: choose another name with --name. If it is from a backup, also restore ${recordFileOf(name)}`,
    );
  for (const file of filesOf(plan).filter(isUnit)) {
    const { path } = file;
    const loaded = runProgram(['systemctl', 'show', '--value', '-p', 'FragmentPath', relative(unitsFolder, path)]);
    if (loaded !== '' && loaded !== path) throw refuse(`systemd has ${loaded} already`);
    if ((installed === undefined || former !== null) && isChangedByHand(file, installed))
      throw serviceError(`Limpet has not written ${path}: move it away to replace it, or choose another --name`);
  }
}

/** Refuses before the check of the ports, for which the owner may have to stop the site's proxy. */
export function assertCanChangeDomains(plan: ServicePlan, installed: InstalledService | undefined): void {
  if (installed === undefined || domainsOf(plan).join() === domainsOf(installed).join()) return;
  const edited = filesOf(plan).find((file) => isUnit(file) && isChangedByHand(file, installed));
  if (edited !== undefined)
    throw serviceError(
      `the names are set in the units, and ${edited.path} was changed by hand: move your change to systemctl edit, and delete the file so that Limpet writes it again`,
    );
}

/** A service that falls asleep without its target would stay stopped. */
export function assertCanChangeSleep(plan: ServicePlan, installed: InstalledService | undefined): void {
  if (installed === undefined || sleeps(plan) === sleeps(installed)) return;
  const edited = filesOf(plan).find((file) => file.path.endsWith('.service') && isChangedByHand(file, installed));
  if (edited !== undefined)
    throw serviceError(
      `--sleep-after is set in ${edited.path}, which was changed by hand: move your change to systemctl edit, and delete the file so that Limpet writes it again`,
    );
}

/** For a `.env` that the service's user cannot read. The supervisor would start no process of the app, unless the unit loads that file. */
export function assertNeedsNoEnv({ name, folder, start }: ServicePlan): void {
  const loaded = runProgram(['systemctl', 'show', '--value', '-p', 'EnvironmentFiles', `${name}.service`]);
  if (hasApp(start) && !loaded.includes(`${folder}/.env `))
    throw serviceError(`the app cannot start until its user can read ${folder}/.env, or that file is moved away`);
}
