import { existsSync, readFileSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { readPresent, writeWhole } from '../machine/changes.ts';
import { findAccount, hasIpv6, runProgram, serviceError, tryProgram } from '../machine/machine.ts';
import { Units } from '../machine/units.ts';
import { digestOf, type Service } from '../records/installed-services.ts';
import { frontName, frontUnit } from '../systemd/service-files.ts';
import {
  formatFrontConfig,
  formatFrontUnit,
  frontConfigFile,
  frontSocket,
  frontUnitFile,
  planCaps,
} from './front-files.ts';
import { assertRecordsAreWhole, describeSites, isAlone, readSites } from './sites.ts';

/* Runs the front: the machine's HAProxy in a unit of its own. Whoever changes it holds the lock of `lockServices`. */

const reloadMs = 30_000;
const pollMs = 50;

export const hasFront = (): boolean => existsSync(frontUnitFile);

export const isFrontUp = (): boolean => ['active', 'reloading'].includes(new Units(frontName).state);

/** For the status of a site. Any user may ask. */
export const findFrontWarnings = (service: Service | undefined): readonly string[] =>
  service?.front === undefined || isFrontUp()
    ? []
    : [
        `warning: the front is down, so no visitor reaches the site: see journalctl -u ${frontName}, and run systemctl start ${frontName}`,
      ];

function findHaproxy(): string {
  const { isOk, output } = tryProgram(['sh', '-c', 'command -v haproxy']);
  if (isOk && findAccount('haproxy') !== null) return output;
  throw serviceError(
    'several sites with --domain need HAProxy 2.4 or later: install it, for example with apt-get install haproxy',
  );
}

/** systemd gives no unit a higher limit than its own. */
const readFilesMax = (): number =>
  Number(/^Max open files +\S+ +(\d+)/m.exec(readFileSync('/proc/1/limits', 'utf8'))?.[1] ?? Number.POSITIVE_INFINITY);

/** Warns if the front holds fewer connections than a site would take. */
export function warnOfFewFiles(services: readonly Service[]): readonly string[] {
  const files = readFilesMax();
  const short = planCaps(describeSites(services), files).sites.find((site) => site.httpsMax < site.connections);
  return short === undefined
    ? []
    : [
        `warning: the front holds only ${short.httpsMax} connections for each site, and ${short.name} takes ${short.connections}, because a process may open only ${files} files on this machine`,
      ];
}

/** The configuration for these sites, which HAProxy has checked. Changes nothing. */
export function planFront(services: readonly Service[]): { readonly config: string; readonly id: string } {
  const [sites, machine] = [describeSites(services), { hasIpv6: hasIpv6(), files: readFilesMax() }];
  const id = digestOf(formatFrontConfig(sites, machine, '')).slice(0, 16);
  const [config, draft] = [formatFrontConfig(sites, machine, id), `/run/${frontName}.draft`];
  writeWhole(draft, config);
  try {
    runProgram([findHaproxy(), '-c', '-f', draft]);
  } finally {
    rmSync(draft);
  }
  return { config, id };
}

/** What the process that has the ports says about itself. Null if none responds. */
async function askFront(): Promise<{ readonly pid: string | undefined; readonly id: string | undefined } | null> {
  const socket = connect({ path: frontSocket, signal: AbortSignal.timeout(2_000) });
  socket.write('show info\n');
  const info = await text(socket).catch(() => '');
  return info === '' ? null : { pid: /^Pid: (\d+)/m.exec(info)?.[1], id: /^description: (\w+)/m.exec(info)?.[1] };
}

/** Writes the files with which the front starts next. Returns the id of its configuration. */
export function writeFront(services: readonly Service[]): string {
  const [{ config, id }, unit] = [planFront(services), formatFrontUnit(findHaproxy())];
  if (readPresent(frontConfigFile) !== config) writeWhole(frontConfigFile, config);
  if (readPresent(frontUnitFile) !== unit) {
    writeWhole(frontUnitFile, unit);
    runProgram(['systemctl', 'daemon-reload']);
  }
  return id;
}

/** Resolves when the front serves the configuration `id`. It cuts no connection, and without `isForced` it reloads only for a change. */
export async function startFront(id: string, isForced = false): Promise<void> {
  const sinceMs = Date.now();
  const before = await askFront();
  if (before?.id === id && !isForced) return;
  const { isOk } = tryProgram(['systemctl', 'reload-or-restart', frontUnit]);
  // systemctl returns from a reload before HAProxy has read the file.
  for (const endMs = performance.now() + reloadMs; isOk && performance.now() < endMs; await sleep(pollMs)) {
    const now = await askFront();
    if (now?.id === id && now.pid !== before?.pid) return;
  }
  throw serviceError(
    `the front does not accept its configuration. journalctl -u ${frontName} says:\n${new Units(frontName).readJournal(sinceMs)}`,
  );
}

export function removeFront(): void {
  if (!hasFront()) return;
  runProgram(['setsid', 'systemctl', 'disable', '--now', frontUnit]);
  for (const file of [frontUnitFile, frontConfigFile]) rmSync(file, { force: true });
  runProgram(['setsid', 'systemctl', 'daemon-reload']);
  tryProgram(['systemctl', 'reset-failed', frontUnit]);
}

/** Makes the front what root's records say, and returns whether there is one. There is none while a site has the ports itself. */
export async function syncFront(isForced = false): Promise<boolean> {
  assertRecordsAreWhole();
  const sites = readSites();
  const isNeeded = sites.some(({ front }) => front !== undefined) && !sites.some(isAlone);
  if (isNeeded) {
    await startFront(writeFront(sites), isForced);
    runProgram(['systemctl', 'enable', '--no-reload', frontUnit]);
  } else removeFront();
  return isNeeded;
}
