import { execSync } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { usageError } from '@limpet/cli-base/line/command';
import { messageOf } from '@limpet/core';
import { Changes, draftOf, readPresent } from '../machine/changes.ts';
import { serviceError } from '../machine/machine.ts';
import { recordsFolder } from '../records/installed-services.ts';
import type { RepositoryAccess } from './restic.ts';

/* The repository of this server, with what opens it. That opens the secrets of every site, so only root can read it. */

/** Later releases read this file, so fields are only added. */
export interface BackupSettings extends RepositoryAccess {
  /** Random, and in no snapshot. So a restored server gets its own. */
  readonly serverId: string;
}

export const settingsFile = join(recordsFolder, 'backup/settings.json');

/** Null if no backups are set up. Throws LIMPET_SERVICE for a damaged file. */
export function readBackupSettings(file = settingsFile): BackupSettings | null {
  const text = readPresent(file);
  if (text === null) return null;
  try {
    const { serverId, repository, variables }: BackupSettings = JSON.parse(text);
    if (serverId && repository && variables.RESTIC_PASSWORD) return { serverId, repository, variables };
  } catch {
    // The message of JSON.parse would quote the password.
  }
  throw serviceError(`${file} is damaged: repair it, or move it away and run limpet backup setup again`);
}

export function writeBackupSettings(settings: BackupSettings): void {
  const changes = new Changes();
  changes.makeFolder(recordsFolder);
  changes.makeFolder(dirname(settingsFile), 0o700);
  writeFileSync(draftOf(settingsFile), `${JSON.stringify(settings, null, 2)}\n`, { mode: 0o600, flush: true });
  renameSync(draftOf(settingsFile), settingsFile);
}

/** The variables that restic documents for itself and for its kinds of storage. */
const variablePattern =
  /^(?:(?:RESTIC|AWS|B2|AZURE|GOOGLE|OS|RCLONE)_\w+|ST_(?:AUTH|USER|KEY)|(?:HTTPS?|NO)_PROXY|(?:https?|no)_proxy|SSL_CERT_(?:FILE|DIR))$/;

export interface GivenAccess {
  readonly repository: string | undefined;
  readonly variables: RepositoryAccess['variables'];
}

/**
 * What the command line and the environment say. A password's file or command is used now, because it may be gone when the timer runs.
 * The variables leave `environment`, so that no other program gets them. Throws LIMPET_USAGE.
 */
export function takeAccess(environment: NodeJS.ProcessEnv, typed: string | undefined): GivenAccess {
  const given = Object.entries(environment).filter(([name, value]) => variablePattern.test(name) && value);
  const {
    RESTIC_REPOSITORY: named,
    RESTIC_REPOSITORY_FILE: namedIn,
    RESTIC_PASSWORD_FILE: file,
    RESTIC_PASSWORD_COMMAND: command,
    ...variables
  } = Object.fromEntries(given) as Record<string, string>;
  if (file !== undefined) variables.RESTIC_PASSWORD = readValue('RESTIC_PASSWORD_FILE', () => readFileSync(file));
  if (command !== undefined)
    variables.RESTIC_PASSWORD = readValue('RESTIC_PASSWORD_COMMAND', () =>
      execSync(command, { env: environment, stdio: ['inherit', 'pipe', 'inherit'] }),
    );
  for (const [name] of given) if (!/_proxy$/i.test(name)) delete environment[name];
  const repository = typed ?? named ?? (namedIn && readValue('RESTIC_REPOSITORY_FILE', () => readFileSync(namedIn)));
  return { repository: repository === undefined ? undefined : readRepository(repository), variables };
}

/** As restic does, it drops a BOM and the white space around the value. */
function readValue(name: string, read: () => Buffer): string {
  let value: string;
  try {
    value = read().toString().trim();
  } catch (error) {
    const { status } = error as { readonly status?: number };
    throw usageError(`${name} cannot be used: ${status ? `it has exited with ${status}` : messageOf(error)}`);
  }
  if (value === '') throw usageError(`${name} gives an empty value`);
  return value;
}

/** A folder becomes an absolute path. */
function readRepository(text: string): string {
  if (text.trim() === '') throw usageError('the name of the repository is empty');
  if (/^(?:sftp|s3|rest|b2|azure|gs|swift|rclone):/.test(text)) return text;
  if (/^(?!local:)[^/]*:/.test(text))
    throw usageError(
      'restic knows no such repository: name a folder, sftp:user@host:/folder or s3:https://host/bucket',
    );
  return resolve(text.replace(/^local:/, ''));
}
