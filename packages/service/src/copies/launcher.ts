import { rmSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { packageFiles } from '@limpet/cli-base/package-files';
import { findUntrusted } from '@limpet/config';
import { release } from '@limpet/core';
import { Changes, readPresent, realOf, statOf, writeWhole } from '../machine/changes.ts';
import { type Account, findNode } from '../machine/machine.ts';
import {
  formatRecord,
  type InstalledService,
  readServices,
  recordFileOf,
  type Service,
} from '../records/installed-services.ts';
import { expectedGlobalLimpet, findGlobalLimpet, isExposed, isNewer, versionOf } from './global-install.ts';
import {
  addCopy,
  commandOfPackage,
  copiedCommandOf,
  copiesFolder,
  copyNode,
  isRunningCopy,
  useCopy,
  usesMachineLimpet,
} from './limpet-copy.ts';

/*
 * The machine's `limpet` command. Root runs it, so it must not be code that another user can change.
 *
 * It must not be in the way of `npm install -g` either. With the prefix /usr/local, npm replaces only a symlink into its own `limpet`
 * package, so the script is linked as `npm link` would do it. With another prefix, the launcher comes first in PATH, and runs npm's command.
 */

export const launcherFile = '/usr/local/bin/limpet';
const npmLink = '/usr/local/lib/node_modules/limpet';
/** No service can have this name. */
const packageFolder = join(copiesFolder, '.launcher');
const scriptFile = join(packageFolder, 'limpet');

/** Without exports, an app that has npm's folder in its NODE_PATH does not take this for its Limpet. */
const manifest = {
  name: 'limpet',
  version: '0.0.0',
  description: 'The launcher of limpet service install. A global install of Limpet replaces it.',
  bin: { limpet: 'limpet' },
  exports: {},
};

/** Tells Limpet that the launcher has started it. Its name does not begin with LIMPET_, because that would make it an option. */
export const launchedVariable = 'VIA_LIMPET_LAUNCHER';

const isLinked = (): boolean => realOf(scriptFile) !== null && realOf(launcherFile) === realOf(scriptFile);

/** Null if there is no launcher. Empty for a symlink that npm or a person has made. */
export const readLauncher = (): string | null => readPresent(isLinked() ? scriptFile : launcherFile);

const formatExec = (node: string, file: string): string => `exec ${formatCommand([node, '--', file])} "$@"`;

/** The line that runs `global` if that exists. */
const formatIfPresent = (node: string, global: string): string =>
  `[ ! -e ${formatCommand([global])} ] || ${formatExec(node, global)}`;

/** `last` is the line that runs a service's Limpet. */
const formatLauncher = (first: readonly string[], last: string): string =>
  ['#!/bin/sh', '# Written by limpet service install.', ...first, `export ${launchedVariable}=1`, last, ''].join('\n');

/** A later global install gets its turn from the Limpet in `file`, or from the script itself once the app has lost that Limpet. */
function formatGlobalLines(node: string, file: string): readonly string[] {
  const [present, expected] = [findGlobalLimpet(), expectedGlobalLimpet()];
  if (present !== null) return [formatIfPresent(node, present)];
  if (findUntrusted(expected) !== null) return [];
  return [`[ -e ${formatCommand([file])} ] || ${formatIfPresent(node, expected)}`];
}

/** Does not return if the launcher has started this Limpet, and hides one that was installed globally after it was written. */
export function yieldToGlobalLimpet(argv: readonly string[]): void {
  if (process.env[launchedVariable] === undefined) return;
  delete process.env[launchedVariable];
  const global = findGlobalLimpet();
  if (global === null || realOf(global) === commandOfPackage(dirname(packageFiles.manifest))) return;
  process.execve?.(process.execPath, [process.execPath, '--', global, ...argv]);
}

/** Chooses the Limpet and the Node that root runs. `command` is the service's Limpet. Returns that file, and the launcher's text. */
export function prepareLauncher(
  service: Service,
  command: string,
  account: Account,
  changes: Changes,
): { readonly file: string; readonly launcher: string } {
  const { name } = service;
  // A service of root runs these files as root anyway.
  const isNodeExposed = account.uid !== 0 && findUntrusted(service.node) !== null;
  // The hook that this install writes may need this Limpet, and a global install can be ahead of the app's own.
  const isBehind = (): boolean => service.hasReleases && isNewer(release.version, versionOf(command));
  const needsCopy =
    !usesMachineLimpet(service) && (isNodeExposed || (account.uid !== 0 && isExposed(command)) || isBehind());
  // The users of the other sites cannot read the app's folder.
  const needsFallback = !needsCopy && !usesMachineLimpet(service) && readServices().some((one) => one.name !== name);
  if ((needsCopy || needsFallback) && !isRunningCopy(name)) useCopy(name, addCopy(name, changes), changes);
  const node = isNodeExposed ? copyNode(name, changes) : service.node;
  const file = needsCopy ? copiedCommandOf(name) : command;
  const fallback = needsFallback
    ? `[ -r ${formatCommand([file])} ] || ${formatExec(node, copiedCommandOf(name))}\n`
    : '';
  return { file, launcher: formatLauncher(formatGlobalLines(node, file), fallback + formatExec(node, file)) };
}

/** The service whose launcher the machine has, if that is from Limpet 4.0.0 or earlier, and so hides a global install. */
function findEarlierOwner(): InstalledService | undefined {
  const present = readLauncher();
  return present?.includes(launchedVariable) ? undefined : readServices().find(({ launcher }) => launcher === present);
}

/** Whether the users of all sites can run this launcher. */
const hasCopy = (launcher: string): boolean => launcher.includes(copiesFolder);

/** Leaves the launcher of another service if all sites can run it. Also leaves npm's symlink, and a file that a person has changed. */
export function installLauncher(text: string, installed: InstalledService | undefined, changes: Changes): void {
  const present = readLauncher();
  if (present === text) return;
  const isClosed = readServices().some(({ launcher }) => launcher === present && !hasCopy(launcher));
  if (present !== null && present !== installed?.launcher && !isClosed && findEarlierOwner() === undefined) return;
  writeLauncher(text, changes);
  changes.say(`wrote ${launcherFile}`);
}

/** Lets the launcher of an earlier release run the global install. Returns what to tell the operator. */
export function updateEarlierLauncher(): readonly string[] {
  const owner = findEarlierOwner();
  const fallback = owner?.launcher.match(/^exec .*$/m)?.[0];
  // Root's own Node may be one that another user can change.
  if (owner === undefined || fallback === undefined || findUntrusted(findNode()) !== null) return [];
  const global = findGlobalLimpet();
  if (global === null) return [];
  const [launcher, changes] = [formatLauncher([formatIfPresent(findNode(), global)], fallback), new Changes()];
  writeLauncher(launcher, changes);
  changes.write(recordFileOf(owner.name), formatRecord({ ...owner, launcher }));
  changes.commit();
  return [`wrote ${launcherFile}`];
}

function writeLauncher(text: string, changes: Changes): void {
  changes.makeFolder(dirname(launcherFile));
  const hasNpmLink = statOf(npmLink) !== undefined;
  const canLink = (!hasNpmLink || realOf(npmLink) === realOf(packageFolder)) && findUntrusted(npmLink) === null;
  if (!isLinked() && !canLink) {
    changes.write(launcherFile, text);
    return;
  }
  for (const folder of [packageFolder, dirname(npmLink)]) changes.makeFolder(folder);
  changes.write(join(packageFolder, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
  changes.write(scriptFile, text);
  if (!hasNpmLink) changes.link(npmLink, packageFolder);
  if (isLinked()) return;
  changes.remove(launcherFile);
  changes.link(launcherFile, relative(dirname(launcherFile), join(npmLink, 'limpet')));
}

/** Call it when the service's record is gone. If the launcher is that service's, it becomes another's, or is removed with the last. */
export function passLauncherOn({ launcher }: InstalledService): void {
  const next = readServices().find((one) => hasCopy(one.launcher)) ?? readServices()[0];
  if (readLauncher() === launcher) {
    if (next === undefined) rmSync(launcherFile);
    else writeWhole(isLinked() ? scriptFile : launcherFile, next.launcher);
  }
  if (isLinked() || realOf(packageFolder) === null) return;
  if (realOf(npmLink) === realOf(packageFolder)) rmSync(npmLink);
  rmSync(packageFolder, { recursive: true });
}
