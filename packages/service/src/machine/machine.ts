import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { LimpetError, messageOf } from '@limpet/core';

export interface Account {
  readonly uid: number;
  readonly gid: number;
  readonly name: string;
  readonly home: string;
  readonly shell: string;
  readonly groups: readonly number[];
  /** Whether nobody else is in the group `gid`. */
  readonly hasOwnGroup: boolean;
}

/** systemd's PATH for services. `su` and cron may leave out the folders of useradd. */
export const systemPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** Enough for the names of all files of a large repository. */
const outputBytesMax = 256 * 1024 * 1024;

export const serviceError = (problem: string): LimpetError => new LimpetError('LIMPET_SERVICE', { problem });

/** What has gone wrong, for a message that says more. */
export const problemOf = (error: unknown): string =>
  error instanceof LimpetError ? String(error.detail.problem ?? error.message) : messageOf(error);

export const hasIpv6 = (): boolean => existsSync('/proc/net/if_inet6');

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

/** The user as whom `asUser` works now. */
let actor: Account | null = null;

/** Null stands for root. */
function switchTo(account: Account | null): void {
  // Only root may set the groups.
  process.seteuid?.(0);
  process.setgroups?.(account?.groups ?? [0]);
  process.setegid?.(account?.gid ?? 0);
  process.seteuid?.(account?.uid ?? 0);
  actor = account;
}

/**
 * Works with files and runs programs with only the rights of a user, so that a link among that user's files cannot mislead root. `act` may
 * use `tryProgram`, and must be synchronous.
 */
export function asUser<Result>(account: Account | null, act: () => Result): Result {
  const before = actor;
  if (account === before) return act();
  switchTo(account);
  try {
    return act();
  } finally {
    switchTo(before);
  }
}

/** Makes a step that runs later have the rights of now. */
export function keepUser<Args extends unknown[]>(step: (...args: Args) => unknown): (...args: Args) => unknown {
  const account = actor;
  return (...args) => asUser(account, () => step(...args));
}

/** Gives up root's rights for good. */
export function becomeUser({ uid, gid, groups }: Account): void {
  process.setgroups?.(groups);
  process.setgid?.(gid);
  process.setuid?.(uid);
}

/** The variables that systemd gives the user. */
export const variablesOf = ({ name, home, shell }: Account) => ({
  HOME: home,
  USER: name,
  LOGNAME: name,
  SHELL: shell,
});

interface ProgramResult {
  readonly isOk: boolean;
  readonly output: string;
}

/** Runs a program of the system to its end, without this process's environment. */
export function tryProgram(words: readonly string[], given: SpawnSyncOptions = {}): ProgramResult {
  if (actor !== null) return tryProgramAs(actor, words, given);
  const [[file = '', ...args], { env, ...options }] = [words, given];
  const { status, error, stdout, stderr } = spawnSync(file, args, {
    cwd: '/',
    maxBuffer: outputBytesMax,
    killSignal: 'SIGKILL',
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

/** The words that run a program as the user. The user enters `cwd`, because a link may lead to a folder that only root can reach. */
export function commandAs({ uid, gid, groups }: Account, words: readonly string[], cwd?: string): readonly string[] {
  const enter = cwd === undefined ? [] : ['sh', '-c', 'cd "$0" && exec "$@"', cwd];
  return ['setpriv', `--reuid=${uid}`, `--regid=${gid}`, `--groups=${groups.join()}`, ...enter, ...words];
}

/** Runs a program as the user. It has a session of its own, so it cannot reach root's terminal. */
export function tryProgramAs(
  account: Account,
  words: readonly string[],
  { cwd = '/', ...options }: SpawnSyncOptions = {},
): ProgramResult {
  const env = { ...variablesOf(account), ...options.env };
  return asUser(null, () => tryProgram(['setsid', ...commandAs(account, words, String(cwd))], { ...options, env }));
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

/** In a container, files may belong to a number that no user has. */
export const accountOf = (uid: number): Account =>
  findAccount(String(uid)) ?? {
    name: `#${uid}`,
    uid,
    gid: uid,
    home: '/',
    shell: '',
    groups: [uid],
    hasOwnGroup: true,
  };

/** A Node, by a link in the system's PATH if there is one: the link outlasts an upgrade, and a versioned folder does not. */
export const findNode = (file = process.execPath): string =>
  ['/usr/bin/node', '/usr/local/bin/node'].find(
    (path) => existsSync(path) && realpathSync(path) === realpathSync(file),
  ) ?? file;
