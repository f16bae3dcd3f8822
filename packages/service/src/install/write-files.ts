import { dirname } from 'node:path';
import { installLauncher } from '../copies/launcher.ts';
import { isInside } from '../files/app-files.ts';
import { readPresent } from '../machine/changes.ts';
import { type Account, asUser, serviceError } from '../machine/machine.ts';
import {
  digestOf,
  formatRecord,
  type InstalledService,
  recordFileOf,
  repositoryOf,
  sleeps,
} from '../records/installed-services.ts';
import { addressesIn } from '../systemd/ports.ts';
import {
  filesOf,
  type ServiceFile,
  type ServicePlan,
  sleepTargetFileOf,
  unitsFolder,
} from '../systemd/service-files.ts';
import type { InstallContext } from './install-context.ts';
import { placeHook } from './push-hook.ts';

/* Writes the units, the hooks and root's record, and leaves alone what a person has changed. */

/** How the files on the machine differ from those of the plan. */
export interface FileChanges {
  readonly edited: readonly ServiceFile[];
  readonly outdated: readonly ServiceFile[];
  /** A hook of Limpet's that another one replaces. */
  readonly obsoleteHook: string | null;
  /** The unit of `--sleep-after`, if the service no longer has that. */
  readonly obsoleteTarget: string | null;
  readonly digests: InstalledService['digests'];
  readonly hasNewUnit: boolean;
  /** A socket takes a new address only at its start, and a cluster without one has the port itself. */
  readonly hasNewAddress: boolean;
}

export const isUnit = ({ path }: ServiceFile): boolean => path.startsWith(unitsFolder);

const isPushHook = ({ path }: ServiceFile, { name }: ServicePlan): boolean => isInside(path, repositoryOf(name));

/** The hook of pushes is in a folder of the user. */
const asOwner = <Result>(file: ServiceFile, plan: ServicePlan, account: Account, act: () => Result): Result =>
  asUser(isPushHook(file, plan) ? account : null, act);

export function isChangedByHand({ path, text }: ServiceFile, installed: InstalledService | undefined): boolean {
  const present = readPresent(path);
  return present !== null && present !== text && digestOf(present) !== installed?.digests[path];
}

/** Changes nothing. `hookCommand` is the Limpet that root has chosen for the hooks. */
export function compareFiles(install: InstallContext, hookCommand: string, account: Account): FileChanges {
  const { plan, installed, hookFlag } = install;
  const planned = filesOf({ ...plan, hookCommand });
  const hook = planned.find((file) => isPushHook(file, plan));
  const place = hook && placeHook(install, hook, account);
  const all = planned.map((file) => (place && file === hook ? { ...file, path: place.path } : file));
  const edited = all.filter((file) => asOwner(file, plan, account, () => isChangedByHand(file, installed)));
  const editedHook = edited.find((file) => isPushHook(file, plan));
  if (hookFlag !== null && editedHook !== undefined)
    throw serviceError(
      `${hookFlag} is set in ${editedHook.path}, which differs from what Limpet has recorded: edit the ${hookFlag} of limpet receive there, or delete the file so that Limpet writes it again`,
    );
  const files = all.filter((file) => !edited.includes(file));
  const outdated = files.filter((file) => asOwner(file, plan, account, () => readPresent(file.path)) !== file.text);
  const isMoved = ({ path, text }: ServiceFile) => addressesIn(readPresent(path)).join() !== addressesIn(text).join();
  // The name that Limpet no longer uses is free for the owner's own hook.
  const kept = Object.entries(installed?.digests ?? {}).filter(
    ([path]) => path === place?.path || !isInside(path, repositoryOf(plan.name)),
  );
  const target = sleepTargetFileOf(plan.name);
  return {
    edited,
    outdated,
    obsoleteHook: place?.obsolete ?? null,
    obsoleteTarget: !sleeps(plan) && readPresent(target) !== null ? target : null,
    digests: Object.fromEntries([...kept, ...files.map(({ path, text }) => [path, digestOf(text)])]),
    hasNewUnit: outdated.some(({ path }) => path.endsWith('.service')),
    hasNewAddress: outdated.filter(isUnit).some(isMoved),
  };
}

export function writeFiles(
  { plan, changes }: InstallContext,
  { edited, outdated, obsoleteHook, obsoleteTarget }: FileChanges,
  account: Account,
): void {
  for (const { path } of edited)
    changes.say(`warning: ${path} was changed by hand, and stays as it is; --print shows what Limpet would write`);
  for (const file of outdated) {
    asOwner(file, plan, account, () => changes.write(file.path, file.text));
    changes.say(`wrote ${file.path}`);
  }
  if (obsoleteTarget !== null) {
    changes.remove(obsoleteTarget);
    changes.say(`removed ${obsoleteTarget}`);
  }
  if (obsoleteHook === null) return;
  asUser(account, () => changes.remove(obsoleteHook));
  changes.say(`removed ${obsoleteHook}`);
}

export function writeRecord(
  { plan, installed, changes }: InstallContext,
  written: Pick<InstalledService, 'digests' | 'launcher'>,
): void {
  const { addresses, stopSeconds, hookCommand, ...service } = plan;
  const record = recordFileOf(service.name);
  // First, because only the former record shows that the present launcher is this service's.
  installLauncher(written.launcher, installed, changes);
  changes.makeFolder(dirname(record));
  changes.write(record, formatRecord({ ...service, ...written }));
}
