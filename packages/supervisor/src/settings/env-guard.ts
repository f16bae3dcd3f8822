import { spawnSync } from 'node:child_process';
import { accessSync, constants, globSync, realpathSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Config } from '@limpet/config';
import { attempt, LimpetError } from '@limpet/core';
import type { AppVersion } from '../base/desired-state.ts';
import { programOf } from './releases.ts';

/** A Python virtual environment is a folder that may have the name `.env`. */
function isUnreadableFile(path: string): boolean {
  try {
    if (statSync(path).isFile()) accessSync(path, constants.R_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES';
  }
}

/** systemd reads these files as root. */
function listUnitFiles(service: string): readonly string[] {
  const words = ['show', '--value', '-p', 'EnvironmentFiles', `${service}.service`];
  const { stdout } = spawnSync('systemctl', words, { encoding: 'utf8', timeout: 5_000 });
  const patterns = (stdout ?? '').match(/^.+(?= \(ignore_errors=)/gm) ?? [];
  return [...patterns, ...globSync(patterns)];
}

/**
 * Throws LIMPET_ENV_CLOSED if the version of a service has a `.env` that the service's user cannot read. dotenv hides that error, so the
 * app would run with its fallback secrets. Call it before a process of the app starts, and before one stops to make room for another.
 */
export function assertEnvIsReadable(
  { app, envFile }: Pick<Config, 'app' | 'envFile'>,
  version: Pick<AppVersion, 'program' | 'folder'>,
): void {
  const service = process.env.LIMPET_SERVICE_NAME;
  const file = service && app && attempt(() => join(programOf(app, version).cwd, '.env'), null);
  if (!file || !isUnreadableFile(file)) return;
  const realOf = (path: string): string => attempt(() => realpathSync(path), path);
  const loaded = [...envFile, ...(version.program?.envFiles ?? []), ...listUnitFiles(service)];
  if (loaded.map(realOf).includes(realOf(file))) return;
  throw new LimpetError('LIMPET_ENV_CLOSED', { file: realOf(file), service });
}
