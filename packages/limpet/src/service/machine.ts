import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';
import { LimpetError } from '@limpet/core';
import { formatCommand } from '../command-line/shell-line.ts';

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

export interface Account extends Owner {
  readonly name: string;
  readonly home: string;
  readonly shell: string;
  readonly groups: readonly number[];
  /** Whether nobody else is in the group `gid`. */
  readonly hasOwnGroup: boolean;
}

/** systemd's PATH for services. `su` and cron may leave out the folders of useradd. */
export const systemPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export const serviceError = (problem: string): LimpetError => new LimpetError('LIMPET_SERVICE', { problem });

export const isRoot = (): boolean => process.getuid?.() === 0;

/** Throws LIMPET_SERVICE unless this process can change the machine's services. */
export function assertSystemd(remedy = 'use sudo'): void {
  // The test of sd_booted(3).
  if (!existsSync('/run/systemd/system'))
    throw serviceError(
      'this machine does not run systemd: have its service manager or container run limpet start, or see the units with --print',
    );
  if (!isRoot()) throw serviceError(`only root can change services: ${remedy}, or see the files with --print`);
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

/** Runs a program with the groups and variables that systemd gives the user. */
export function tryProgramAs(
  { name, uid, gid, home, shell }: Account,
  words: readonly string[],
  options: SpawnSyncOptions = {},
): ReturnType<typeof tryProgram> {
  const env = { HOME: home, USER: name, LOGNAME: name, SHELL: shell, ...options.env };
  return tryProgram(['setpriv', `--reuid=${uid}`, `--regid=${gid}`, '--init-groups', ...words], { ...options, env });
}

/** `user` is a name or a number. */
export function findAccount(user: string): Account | null {
  const { isOk, output } = tryProgram(['getent', 'passwd', '--', user]);
  if (!isOk) return null;
  const [name = '', , uid, gid = '', , home = '', shell = ''] = output.split(':');
  const [group, , , members] = tryProgram(['getent', 'group', gid]).output.split(':');
  const groups = tryProgram(['id', '-G', name]).output.split(' ').map(Number);
  const hasOwnGroup = group === name && (members === '' || members === name);
  return { name, uid: Number(uid), gid: Number(gid), home, shell, groups, hasOwnGroup };
}

/** Works with the files of a user as that user, so that a link among them cannot redirect root's writes. */
export function asUser<Result>({ uid, gid, groups }: Account, act: () => Result): Result {
  process.setgroups?.(groups);
  process.setegid?.(gid);
  process.seteuid?.(uid);
  try {
    return act();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(0);
  }
}

/** A Node, by a link in the system's PATH if there is one: the link outlasts an upgrade, and a versioned folder does not. */
export const findNode = (file = process.execPath): string =>
  ['/usr/bin/node', '/usr/local/bin/node'].find(
    (path) => existsSync(path) && realpathSync(path) === realpathSync(file),
  ) ?? file;
