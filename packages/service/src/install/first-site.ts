import { join } from 'node:path';
import { launcherFile, readLauncher } from '../copies/launcher.ts';
import { removeFront, startFront, syncFront, writeFront } from '../front/haproxy.ts';
import { assertKnowsFront, findInnerPorts, innerPortsOf, readSites } from '../front/sites.ts';
import { flagsBehindFront } from '../https/domains.ts';
import { Changes, readPresent } from '../machine/changes.ts';
import { problemOf, runProgram, serviceError } from '../machine/machine.ts';
import { Units } from '../machine/units.ts';
import {
  digestOf,
  formatRecord,
  type InstalledService,
  readServices,
  recordFileOf,
  startArguments,
} from '../records/installed-services.ts';
import { addressesIn } from '../systemd/ports.ts';
import { formatServiceUnit, formatSocketUnit, unitsFolder } from '../systemd/service-files.ts';
import { parseResult } from '../target/run-as-user.ts';
import { checkReattachment, runAsService } from '../upgrade/upgrade-steps.ts';

/* The second site's install moves the first one behind the front. That changes its ports, and nothing else about it. */

/** The record that the site will have. Throws LIMPET_SERVICE, with the step to take, if it cannot move now. Changes nothing. */
export async function planMove(site: InstalledService, reserved: readonly number[]): Promise<InstalledService> {
  try {
    const connections = checkMove(site);
    const flags = { ...site.start.flags, ...flagsBehindFront(await findInnerPorts(reserved)) };
    return { ...site, start: { ...site.start, flags }, front: { sinceMs: 0, connections } };
  } catch (error) {
    throw serviceError(
      `for a second site, ${site.name} has to move behind a front (a shared HAProxy), but cannot yet: ${problemOf(error)}`,
    );
  }
}

/** Returns how many connections the site takes. */
function checkMove(site: InstalledService): number {
  const { name, digests, folder, hasReleases } = site;
  const units = new Units(name);
  if (!units.isActive)
    throw serviceError(`it does not run. Run systemctl start ${name}, or limpet service uninstall --service ${name}`);
  for (const file of [units.service, units.socket].map((unit) => join(unitsFolder, unit)))
    if (digestOf(readPresent(file) ?? '') !== digests[file])
      throw serviceError(
        `${file} was changed by hand. Move your change to systemctl edit, delete the file, and run limpet service install --service ${name}`,
      );
  const all = runProgram(['systemctl', 'cat', units.service, units.socket]);
  if (all.match(/^\s*ExecStart\s*=/gm)?.length !== 1 || addressesIn(all).length !== 2)
    throw serviceError(
      `you have set its ExecStart or ListenStream. Undo that change: systemctl cat ${name}.service ${name}.socket shows it`,
    );
  if (/^\s*(?:IPAddressDeny|BindToDevice)\s*=\s*\S/m.test(runProgram(['systemctl', 'cat', units.socket])))
    throw serviceError(
      `you have limited who can reach ${units.socket}, which would see only the front. Move that rule to the firewall or into the app: systemctl cat ${units.socket} shows it`,
    );
  const checked = runAsService(site, ['check', '--json', ...startArguments({ start: { ...site.start, rest: [] } })]);
  const { settings } = parseResult(checked.output);
  if (settings === undefined)
    throw serviceError(`its settings have a problem, which limpet check --service ${name} shows`);
  const remedy = `install this version in ${folder}${hasReleases ? ' and in its repository, and push that' : ''}`;
  assertKnowsFront(runAsService(site, ['--version']).output, 'its Limpet', remedy);
  checkLauncher();
  if (settings.proxyProtocol === 'on')
    throw serviceError(
      `the front does not accept a PROXY header. Turn the protocol off in your proxy, and run limpet service install --service ${name} --proxy-protocol off`,
    );
  checkReattachment(site, 'check-restart');
  return settings.connections * settings.balancers;
}

/** A `limpet` command that does not know the front would take it for another program, and leave it behind at an uninstall. */
function checkLauncher(): void {
  const owner = readServices().find(({ launcher }) => launcher === readLauncher());
  if (owner === undefined) return;
  const remedy = `install this version in ${owner.folder}, and run npx limpet service install there`;
  assertKnowsFront(runProgram([launcherFile, '--version']), `the command ${launcherFile}`, remedy);
}

/** Restarts the site on its inner ports, and starts the front. Otherwise it takes that back, and throws LIMPET_SERVICE. */
export async function moveSite(moved: InstalledService): Promise<void> {
  const { name } = moved;
  const [units, changes] = [new Units(name), new Changes()];
  const [serviceFile, socketFile] = [join(unitsFolder, units.service), join(unitsFolder, units.socket)];
  const plan = {
    ...moved,
    addresses: Object.values(innerPortsOf(moved)).map((port) => `127.0.0.1:${port}`),
    stopSeconds: Number(/^TimeoutStopSec=(\d+)/m.exec(readPresent(serviceFile) ?? '')?.[1]),
    hookCommand: moved.command,
  };
  const files = { [serviceFile]: formatServiceUnit(plan), [socketFile]: formatSocketUnit(plan) };
  const digests = { ...moved.digests };
  // The ports are closed between the site's stop and the front's start, so all else comes before or after.
  const id = writeFront(readSites().map((site) => (site.name === name ? moved : site)));
  try {
    units.stop();
    await startFront(id);
    for (const [path, text] of Object.entries(files)) {
      changes.write(path, text);
      digests[path] = digestOf(text);
    }
    changes.write(recordFileOf(name), formatRecord({ ...moved, digests }));
    runProgram(['systemctl', 'daemon-reload']);
    const journal = units.start();
    if (journal !== null)
      throw serviceError(`${name} does not serve behind the front. journalctl -u ${name} says:\n${journal}`);
    await syncFront();
  } catch (error) {
    units.stop();
    const failures = changes.undo();
    removeFront();
    runProgram(['systemctl', 'daemon-reload']);
    const state =
      units.start() === null
        ? `${name} serves as before.`
        : `${name} does not start with its previous setup either: see journalctl -u ${name}`;
    throw serviceError([problemOf(error), ...failures, state].join('\n'));
  }
}
