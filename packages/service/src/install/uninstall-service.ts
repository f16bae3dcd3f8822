import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { passLauncherOn } from '../copies/launcher.ts';
import { copyFolderOf } from '../copies/limpet-copy.ts';
import { isInside } from '../files/app-files.ts';
import { syncFront } from '../front/haproxy.ts';
import { assertRecordsAreWhole } from '../front/sites.ts';
import { renewalHookOf } from '../https/certbot-files.ts';
import { domainsOf } from '../https/domains.ts';
import { readPresent } from '../machine/changes.ts';
import { runProgram, tryProgram } from '../machine/machine.ts';
import { sleepTargetOf } from '../machine/units.ts';
import { forgetSiteUser } from '../permissions/sites-apart.ts';
import { digestOf, type InstalledService, readServices, recordFileOf } from '../records/installed-services.ts';
import { frontUnit, unitsFolder } from '../systemd/service-files.ts';
import type { Say } from './install-context.ts';
import { endRenewal } from './site-certificate.ts';

/** Stops the service, which saves its sessions, and removes the units that Limpet has written. */
export async function uninstallService(installed: InstalledService, say: Say): Promise<void> {
  const { name, front } = installed;
  if (front !== undefined) assertRecordsAreWhole();
  const units = [`${name}.service`, `${name}.socket`];
  for (const unit of units.filter((one) => tryProgram(['systemctl', 'cat', one]).isOk))
    runProgram(['systemctl', 'disable', '--now', unit]);
  for (const unit of [...units, sleepTargetOf(name)]) removeOwnFile(join(unitsFolder, unit), installed, say);
  endHttps(installed, say);
  rmSync(recordFileOf(name));
  passLauncherOn(installed);
  forgetSiteUser(installed);
  const copy = copyFolderOf(name);
  if (!readServices().some((other) => isInside(other.command, copy))) rmSync(copy, { recursive: true, force: true });
  runProgram(['systemctl', 'daemon-reload']);
  tryProgram(['systemctl', 'reset-failed', ...units]);
  if (front !== undefined && !(await syncFront())) say(`removed ${frontUnit}, because no site is behind it`);
}

export function endHttps(installed: InstalledService, say: Say): void {
  if (domainsOf(installed).length === 0) return;
  removeOwnFile(renewalHookOf(installed.name), installed, say);
  endRenewal(installed.name, say);
}

function removeOwnFile(path: string, { digests }: InstalledService, say: Say): void {
  const present = readPresent(path);
  if (present === null) return;
  const isOwn = digestOf(present) === digests[path];
  if (isOwn) rmSync(path);
  say(isOwn ? `removed ${path}` : `${path} was changed by hand, and stays, disabled`);
}
