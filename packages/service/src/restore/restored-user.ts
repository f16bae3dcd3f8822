import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { findUntrusted } from '@limpet/config';
import type { SnapshotManifest } from '../backup/manifest.ts';
import { isInside } from '../files/app-files.ts';
import { Changes, readPresent, statOf } from '../machine/changes.ts';
import { asUser, findAccount, problemOf, runProgram, serviceError } from '../machine/machine.ts';
import { addSystemUser, findKeysFile, isLogin } from '../records/account.ts';
import { serviceAccountOf, stateFolderOf, userOf } from '../records/installed-services.ts';

/* The user of a restored service, and that user's SSH keys. */

type Say = (line: string) => void;

/** Throws LIMPET_SERVICE if the restore would give the service to somebody else, or replace a login's keys. */
export function assertUserFits({ service, paths }: SnapshotManifest): void {
  const { name, user } = service;
  const account = findAccount(userOf(service));
  if (account === null) return;
  if (user === undefined && isLogin(account))
    throw serviceError(`${name} is a login on this server, and the service needs a system user of that name`);
  const keys = findKeysFile(account);
  const around = paths.find(({ path, isOwn }) => isOwn && isInside(keys, path) && path !== stateFolderOf(name));
  if (user !== undefined && around !== undefined && statOf(keys) !== undefined)
    throw serviceError(
      `a restore of ${around.path} would replace the SSH keys of ${user}. Unpack the snapshot with --to, and copy what you need`,
    );
}

/** It must exist before the files are unpacked, because they get their owners by name. */
export function provideUser({ service, home, paths }: SnapshotManifest, say: Say): void {
  const name = userOf(service);
  if (findAccount(name) !== null) return;
  if (service.user === undefined) addSystemUser(name, stateFolderOf(service.name));
  else {
    const isRestored = paths.some(({ path }) => isInside(home, path));
    const flags = ['--user-group', isRestored ? '--no-create-home' : '--create-home', '--shell', '/bin/bash'];
    runProgram(['useradd', ...flags, '--home-dir', home, name]);
  }
  say(`made the ${service.user === undefined ? 'user' : 'login'} ${name}`);
}

/** Keys in the service's own folder have come with it. Any other file of keys is written only if it is missing, and the service is new here. */
export function restoreKeys({ service, keys }: SnapshotManifest, wasInstalled: boolean, say: Say): void {
  if (keys === null) return;
  const account = serviceAccountOf(service);
  const file = findKeysFile(account);
  const isRoots = findUntrusted(file) === null;
  try {
    asUser(isRoots ? null : account, () => {
      const present = readPresent(file);
      if (present === null && !wasInstalled) {
        if (isRoots) new Changes().makeFolder(dirname(file));
        else mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
        writeFileSync(file, keys, { flag: 'wx', mode: isRoots ? 0o644 : 0o600 });
        say(`wrote the SSH keys of ${account.name} to ${file}`);
      } else if (present?.trim() !== keys.trim())
        say(`${file} stays as it is, so other SSH keys may push than at the time of the snapshot`);
    });
  } catch (error) {
    say(`warning: the SSH keys of ${account.name} were not restored: ${problemOf(error)}`);
  }
}
