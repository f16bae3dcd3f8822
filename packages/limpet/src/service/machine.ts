import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';
import { LimpetError } from '@limpet/core';
import { formatCommand } from '../command-line/shell-line.ts';

export interface Account {
  readonly uid: number;
  readonly gid: number;
  readonly shell: string;
}

/** systemd's PATH for services. `su` and cron may leave out the folders of useradd. */
export const systemPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export const serviceError = (problem: string): LimpetError => new LimpetError('LIMPET_SERVICE', { problem });

export const isRoot = (): boolean => process.getuid?.() === 0;

/** Throws LIMPET_SERVICE unless this process can change the machine's services. */
export function assertSystemd(): void {
  // The test of sd_booted(3).
  if (!existsSync('/run/systemd/system'))
    throw serviceError(
      'this machine does not run systemd: have its service manager or container run limpet start, or see the units with --print',
    );
  if (!isRoot()) throw serviceError('only root can change services: use sudo, or see the files with --print');
}

/** Runs a program of the system to its end, without this process's environment. */
export function tryProgram(
  [file = '', ...args]: readonly string[],
  { env, ...options }: SpawnSyncOptions = {},
): { readonly isOk: boolean; readonly output: string } {
  const { status, error, stdout, stderr } = spawnSync(file, args, {
    cwd: '/',
    ...options,
    env: { PATH: systemPath, ...env },
    encoding: 'utf8',
  });
  return { isOk: status === 0, output: error?.message ?? (status === 0 ? stdout : stdout + stderr).trim() };
}

/** Returns the program's output. Throws LIMPET_SERVICE if it fails. */
export function runProgram(words: readonly string[], options: SpawnSyncOptions = {}): string {
  const { isOk, output } = tryProgram(words, options);
  if (!isOk) throw serviceError(`${formatCommand(words)} has failed: ${output}`);
  return output;
}

export function findAccount(name: string): Account | null {
  const { isOk, output } = tryProgram(['getent', 'passwd', name]);
  const [, , uid, gid, , , shell = ''] = output.split(':');
  return isOk ? { uid: Number(uid), gid: Number(gid), shell } : null;
}

/** Works with the files of a user as that user, so that a link among them cannot redirect root's writes. */
export function asUser<Result>({ uid, gid }: Account, act: () => Result): Result {
  process.setgroups?.([]);
  process.setegid?.(gid);
  process.seteuid?.(uid);
  try {
    return act();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(0);
  }
}

/** This Node, by a link in the system's PATH if there is one: the link outlasts an upgrade, and a versioned folder does not. */
export const findNode = (): string =>
  ['/usr/bin/node', '/usr/local/bin/node'].find(
    (path) => existsSync(path) && realpathSync(path) === realpathSync(process.execPath),
  ) ?? process.execPath;
