import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '@limpet/core';
import { prepareLauncher } from '../copies/launcher.ts';
import { giveTo } from '../files/access.ts';
import { domainsOf, withoutDomains } from '../https/domains.ts';
import { Changes, readPresent } from '../machine/changes.ts';
import { type Account, asUser, problemOf, runProgram, serviceError, tryProgram } from '../machine/machine.ts';
import { ignoreSignals } from '../machine/push-lock.ts';
import { resolveSafely } from '../machine/root-changes.ts';
import { Units } from '../machine/units.ts';
import { OwnFiles } from '../permissions/own-files.ts';
import { adoptRestored, findRestoredOwner } from '../permissions/restored-folder.ts';
import { keepSitesApart } from '../permissions/sites-apart.ts';
import type { InstallRequest } from '../plan/plan-service.ts';
import { allowPushes, lacksHome, prepareAccount } from '../records/account.ts';
import { type InstalledService, readServices, sleeps, stateFolderOf } from '../records/installed-services.ts';
import { addressesIn, assertPortsAreFree } from '../systemd/ports.ts';
import { type ServicePlan, sleepTargetFileOf, unitsFolder } from '../systemd/service-files.ts';
import { keepAwake } from '../systemd/sleep.ts';
import { assertCanRun, checkSettings } from './ask-limpet.ts';
import { prepareReleases } from './first-release.ts';
import { FrontChange } from './front-change.ts';
import { type InstallContext, presentFolderOf, type Say } from './install-context.ts';
import { moveApp } from './move-app.ts';
import { provideLimpet } from './provide-limpet.ts';
import { warnOfBuild } from './push-hook.ts';
import {
  assertCanChangeDomains,
  assertCanChangeSleep,
  assertNameIsFree,
  assertNeedsNoEnv,
  findFormerUser,
} from './refusals.ts';
import { SiteCertificate } from './site-certificate.ts';
import { assertServes, forgetDeploy, type Served, startService } from './start-service.ts';
import { endHttps } from './uninstall-service.ts';
import { compareFiles, writeFiles, writeRecord } from './write-files.ts';

/** Makes or updates the service, and returns when it serves. Otherwise it undoes its changes, and throws LIMPET_SERVICE. */
export async function installService(
  request: InstallRequest,
  installed: InstalledService | undefined,
  say: Say,
): Promise<Served> {
  const { plan } = request;
  const [units, changes] = [new Units(plan.name), new Changes()];
  const formerUser = findFormerUser(plan, installed);
  assertNameIsFree(plan, installed, formerUser);
  assertCanChangeDomains(plan, installed);
  assertCanChangeSleep(plan, installed);
  using _awake = await keepAwake(sleeps(installed) && installed ? installed : plan);
  const front = (plan.front ?? installed?.front) === undefined ? null : new FrontChange(plan);
  await front?.prepare(say);
  const certificate = domainsOf(plan).length > 0 ? new SiteCertificate(plan, installed, front, say) : null;
  await certificate?.prepare();
  await assertPortsAreFree(plan, readServices(), units.isWanted);
  if (plan.hasReleases && !tryProgram(['sh', '-c', 'command -v git-shell']).isOk)
    throw serviceError('--git needs git: install it, for example with apt-get install git');
  await front?.holdJobs(say);

  const wasWanted = units.isWanted;
  // Ctrl-C also ends the program for which this process waits, so the install fails and is undone.
  ignoreSignals();
  let served: Served;
  try {
    served = await applyChanges({ ...request, installed, formerUser, certificate, units, changes, say });
    await front?.finish(say);
    // Last, so that an install that is killed does not start at boot.
    if (!request.staysStopped) runProgram(['systemctl', 'enable', units.service]);
  } catch (error) {
    const state = undoChanges(plan, wasWanted, units, changes);
    const failures = (await front?.undo()) ?? [];
    throw serviceError(
      [problemOf(error), ...changes.accessWarnings, ...changes.remains, state, ...failures].join('\n'),
    );
  } finally {
    // systemd keeps a unit active after its file is gone.
    if ([plan, installed].some(sleeps) && readPresent(sleepTargetFileOf(plan.name)) === null)
      tryProgram(['systemctl', 'stop', units.sleepTarget]);
  }
  changes.commit();
  for (const line of changes.lines) say(line);
  if (installed !== undefined && certificate === null) endHttps(installed, say);
  return served;
}

async function applyChanges(install: InstallContext): Promise<Served> {
  const { plan, named, namesApp, units, changes } = install;
  const wasInterrupted = markUnfinished(install);
  const { account, formerOwner } = prepareUser(install);
  keepSitesApart(plan, changes);
  provideLimpet(install);
  moveApp(install, account);
  const own = new OwnFiles(plan, named, account, changes);
  const readsMore = own.openForReading(formerOwner);
  assertCanRun(plan, account);
  if (own.closed.includes('.env')) assertNeedsNoEnv(plan);
  own.chooseShared();
  // A release may lack a file that only the move brings. Otherwise a refusal does not even interrupt the service.
  const isCheckedLater = own.needsStop && presentFolderOf(plan) !== plan.folder;
  await provideCertificate(install, account, !isCheckedLater);
  let appFile = isCheckedLater ? null : checkSettings(plan, named, account, install.say);
  if (plan.hasReleases) asUser(account, () => prepareReleases(plan, own, changes));
  const { file: hookCommand, launcher } = prepareLauncher(plan, plan.hookCommand, account, changes);
  const files = compareFiles(install, hookCommand, account);

  // From here on, the service may be interrupted.
  if (files.hasNewAddress) units.stop();
  // Without its target, the socket of a sleeping site would close.
  else if (namesApp || own.needsStop || lacksHome(plan, account) || files.obsoleteTarget !== null) units.pause();
  const writesMore = own.openForWriting();
  own.move();
  if (isCheckedLater) appFile = checkSettings(plan, named, account, install.say);
  if (plan.hasReleases) allowPushes(plan, account, changes);
  if (plan.hasReleases) warnOfBuild(install, account);
  if (namesApp) asUser(account, () => forgetDeploy(plan, changes));
  writeFiles(install, files, account);
  writeRecord(install, { digests: files.digests, launcher });
  runProgram(['systemctl', 'daemon-reload']);
  own.closeToOthers();

  if (install.staysStopped) return { account, file: null, node: plan.node, sleep: undefined };
  const served = startService(install, account, wasInterrupted || files.hasNewUnit || readsMore || writesMore);
  if (namesApp) asUser(account, () => assertServes(plan, appFile, served));
  return served;
}

/** Returns whether an install was killed since the boot. It may have written settings with which the service has not started yet. */
function markUnfinished({ plan, changes }: InstallContext): boolean {
  const mark = `/run/limpet-install-${plan.name}`;
  const wasMarked = readPresent(mark) !== null;
  changes.write(mark, '');
  changes.onCommit(() => rmSync(mark));
  return wasMarked;
}

/** Makes the service's user, and passes the service's data on to that user. `formerOwner` has had the app's files so far. */
function prepareUser({ plan, installed, formerUser, units, changes }: InstallContext) {
  const restored = formerUser === null ? findRestoredOwner(plan, installed) : null;
  const account = prepareAccount(plan, changes);
  if (restored !== null) adoptRestored(plan, restored, account, changes);
  if (formerUser !== null) {
    units.pause();
    for (const path of [stateFolderOf(plan.name), plan.runDir])
      giveTo(account, resolveSafely(path) ?? path, changes, formerUser);
  }
  return { account, formerOwner: formerUser ?? restored };
}

async function provideCertificate(install: InstallContext, account: Account, canCheck: boolean): Promise<void> {
  const { plan, named, installed, certificate, units, changes } = install;
  if (certificate === null) return;
  // A mistake in the other settings must not cost an order.
  if (canCheck && domainsOf(installed).length === 0) checkSettings(withoutTls(plan), named, account);
  await certificate.provide(account, units, changes);
}

const withoutTls = (plan: ServicePlan): ServicePlan => ({
  ...plan,
  start: { ...plan.start, flags: { ...withoutDomains(plan.start.flags), '--http2': ['false'] } },
});

/** Returns a sentence about the state of the machine. */
function undoChanges({ name }: ServicePlan, wasWanted: boolean, units: Units, changes: Changes): string {
  const socketFile = join(unitsFolder, units.socket);
  const addresses = (): string => addressesIn(readPresent(socketFile)).join();
  const [tried, isTouched] = [addresses(), units.isTouched];
  const failures: string[] = [];
  try {
    if (isTouched && wasWanted) units.pause();
    else if (isTouched) units.stop();
  } catch (error) {
    failures.push(messageOf(error));
  }
  failures.push(...changes.undo());
  if (isTouched && addresses() !== tried) units.stop();
  tryProgram(['systemctl', 'daemon-reload']);
  if (isTouched) tryProgram(['systemctl', 'reset-failed', units.service, units.socket]);
  const isBack = !isTouched || !wasWanted || units.start() === null;
  if (failures.length > 0) return `Limpet could not undo all of its changes:\n${failures.join('\n')}`;
  if (!isBack)
    return `Limpet has undone its changes, but ${name} does not start with its previous setup either: see journalctl -u ${name}`;
  return isTouched && wasWanted
    ? `Limpet has undone its changes, and ${name} serves as before.`
    : `Nothing ${changes.remains.length > 0 ? 'else ' : ''}was changed. Fix the cause, and run the command again.`;
}
