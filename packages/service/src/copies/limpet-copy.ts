import {
  chmodSync,
  cpSync,
  existsSync,
  lchownSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { packageFiles } from '@limpet/cli-base/package-files';
import { release } from '@limpet/core';
import { isInside, walk } from '../files/app-files.ts';
import { type Changes, pointLink, realOf, statOf } from '../machine/changes.ts';
import { tryProgram } from '../machine/machine.ts';
import type { Service } from '../records/installed-services.ts';

/*
 * Root's copies of Limpet and Node. A service has one if its folder has no Limpet, or one that another user can change. The units and hooks
 * name the symlink `limpet`, which leads to a folder such as `limpet-4.0.0-a1B2c3`. Node resolves that symlink when a process starts, so
 * running processes keep their files when it changes.
 */

export const copiesFolder = '/usr/local/lib/limpet';
const versionPrefix = 'limpet-';

export const copyFolderOf = (name: string): string => join(copiesFolder, name);

export const isInCopy = (file: string): boolean => isInside(file, copiesFolder);

const linkOf = (name: string): string => join(copyFolderOf(name), 'limpet');

export const commandOfPackage = (folder: string): string => join(folder, 'bin/limpet.js');

export const copiedCommandOf = (name: string): string => commandOfPackage(linkOf(name));

/** Whether the service runs its copy of the machine's Limpet, and not one in the app's folder. */
export const usesMachineLimpet = ({ name, command }: Pick<Service, 'name' | 'command'>): boolean =>
  command === copiedCommandOf(name);

/** Whether this process runs from the service's present copy. */
export const isRunningCopy = (name: string): boolean => realOf(linkOf(name)) === dirname(packageFiles.manifest);

/** Copies an installed package with all that it depends on. `above` has the packages that Node finds from `to` already. */
function copyPackage(from: string, to: string, parts: readonly string[], above: readonly string[]): void {
  for (const part of parts.filter((one) => existsSync(join(from, one))))
    cpSync(join(from, part), join(to, part), {
      recursive: true,
      dereference: true,
      filter: (path) => path !== join(from, 'node_modules'),
    });
  const { dependencies = {} } = JSON.parse(readFileSync(join(from, 'package.json'), 'utf8'));
  for (const name of Object.keys(dependencies)) {
    const found = foldersFrom(from)
      .map((folder) => join(folder, 'node_modules', name))
      .find(existsSync);
    if (found === undefined || above.includes(realpathSync(found))) continue;
    copyPackage(realpathSync(found), join(to, 'node_modules', name), ['.'], [...above, from]);
  }
}

/** Copies the Limpet that runs now, which root has chosen to trust. Returns the new folder, which nothing uses yet. */
export function addCopy(name: string, changes: Changes): string {
  const { files }: { readonly files: readonly string[] } = JSON.parse(readFileSync(packageFiles.manifest, 'utf8'));
  changes.makeFolder(copyFolderOf(name));
  const folder = mkdtempSync(join(copyFolderOf(name), `${versionPrefix}${release.version}-`));
  changes.onUndo(() => rmSync(folder, { recursive: true, force: true }));
  copyPackage(dirname(packageFiles.manifest), folder, ['package.json', ...files], []);
  giveToRoot(folder);
  return folder;
}

/** Makes the folder of `addCopy` the one that new processes run. */
export function useCopy(name: string, folder: string, changes: Changes): void {
  const link = linkOf(name);
  // Limpet 4.0.0 and earlier have the copy itself there.
  if (statOf(link)?.isDirectory()) changes.remove(link);
  const former = realOf(link);
  pointLink(link, basename(folder));
  changes.onUndo(() => (former === null ? rmSync(link) : pointLink(link, basename(former))));
  changes.onCommit(() => {
    // A command such as `limpet logs` may still run from the former copy.
    const kept = [folder, former ?? ''].map((one) => basename(one));
    for (const entry of readdirSync(copyFolderOf(name)))
      if (entry.startsWith(versionPrefix) && !kept.includes(entry))
        rmSync(join(copyFolderOf(name), entry), { recursive: true });
  });
}

/** Copies the Node that runs now, unless it is that copy. Returns the copy's program file. */
export function copyNode(name: string, changes: Changes): string {
  const [programs, libraries] = [join(copyFolderOf(name), 'bin'), join(copyFolderOf(name), 'lib')];
  const node = join(programs, 'node');
  if (realOf(node) === process.execPath) return node;
  for (const part of [programs, libraries]) {
    changes.remove(part);
    changes.onUndo(() => rmSync(part, { recursive: true, force: true }));
  }
  cpSync(process.execPath, node);
  giveToRoot(programs);
  // Some builds of Node, such as conda's, load libraries from the folder beside theirs.
  if (!tryProgram([node, '--version']).isOk) {
    const own = join(process.execPath, '../../lib');
    const filter = (path: string): boolean => path === own || /\.so\.\d+$/.test(path);
    cpSync(own, libraries, { recursive: true, dereference: true, filter });
    giveToRoot(libraries);
  }
  return node;
}

function giveToRoot(folder: string): void {
  const give = (below: string, isFolder: boolean): boolean => {
    const path = join(folder, below);
    lchownSync(path, 0, 0);
    chmodSync(path, isFolder || (lstatSync(path).mode & 0o100) !== 0 ? 0o755 : 0o644);
    return true;
  };
  give('.', true);
  walk(folder, give);
}
