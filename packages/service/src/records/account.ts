import { chownSync, existsSync, readdirSync, renameSync, rmdirSync, statSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { type Changes, draftOf, statOf } from '../machine/changes.ts';
import {
  type Account,
  asUser,
  findAccount,
  runProgram,
  serviceError,
  tryProgram,
  tryProgramAs,
} from '../machine/machine.ts';
import { type Service, stateFolderOf, userOf } from './installed-services.ts';

/* The user as whom a service runs: a system user that Limpet makes, or an existing login. */

/** Users from this id on are people, whose shared memory logind deletes when they log out. */
const personUidMin = 1_000;
/** A login shell may wait for input. */
const shellTimeoutMs = 20_000;

export const isLogin = ({ uid }: Pick<Account, 'uid'>): boolean => uid === 0 || uid >= personUidMin;

export const addSystemUser = (name: string, home: string): string =>
  runProgram(['useradd', '--system', '--user-group', '-d', home, '-s', '/usr/sbin/nologin', name]);

/** Makes the user and the service's own folder if they are missing. */
export function prepareAccount(service: Service, changes: Changes): Account {
  const [name, state] = [userOf(service), stateFolderOf(service.name)];
  if (findAccount(name) === null) {
    addSystemUser(name, state);
    changes.onUndo(() => runProgram(['userdel', name]));
    changes.say(`made the user ${name}, and ${state} for its data`);
  }
  const account = findAccount(name);
  if (account === null) throw serviceError(`useradd has not made the user ${name}`);
  if (statOf(state) === undefined) {
    // The folder gets its name last, because the next install would refuse a folder of root's.
    const draft = draftOf(state);
    changes.makeFolder(draft, 0o750);
    chownSync(draft, account.uid, account.gid);
    renameSync(draft, state);
    changes.onUndo(() => readdirSync(state).length === 0 && rmdirSync(state));
    // After a failure of the undo, data of the app may still be here.
    const empty = () => asUser(account, () => runProgram(['find', state, '-mindepth', '1', '-delete']));
    changes.onUndo((isUndoneSoFar) => isUndoneSoFar && empty());
  }
  if (account.uid >= personUidMin && !existsSync(`/var/lib/systemd/linger/${name}`)) {
    runProgram(['loginctl', 'enable-linger', name]);
    changes.onUndo(() => runProgram(['loginctl', 'disable-linger', name]));
    changes.say(`turned on lingering for ${name}, or systemd would delete the session log when that user logs out`);
  }
  return account;
}

/** sshd and npm need the home of a user who takes pushes. `useradd --system` names one, but does not make it. */
export const lacksHome = (service: Service, { home }: Account): boolean =>
  service.hasReleases && service.user === undefined && !existsSync(home);

/** Lets the service's own user push over SSH, and nothing else. If it `lacksHome`, none of its processes may run. */
export function allowPushes(service: Service, account: Account, changes: Changes): void {
  const { name, home, shell } = account;
  const isHomeless = lacksHome(service, account);
  if (!isHomeless && !/(?:nologin|false)$/.test(shell)) return;
  const gitShell = runProgram(['sh', '-c', 'command -v git-shell']);
  runProgram(['usermod', '--shell', gitShell, ...(isHomeless ? ['--home', stateFolderOf(service.name)] : []), name]);
  changes.onUndo(() => runProgram(['usermod', '--shell', shell, ...(isHomeless ? ['--home', home] : []), name]));
}

/** The first file in which sshd looks for the user's keys. */
export function findKeysFile({ name, uid, home }: Account): string {
  const { output } = tryProgram(['sshd', '-T', '-C', `user=${name},host=localhost,addr=127.0.0.1`]);
  const [, pattern = '.ssh/authorized_keys'] = /^authorizedkeysfile (?!none$)(\S+)/m.exec(output) ?? [];
  const tokens: Readonly<Record<string, string>> = { '%h': home, '%u': name, '%U': String(uid), '%%': '%' };
  const file = pattern.replace(/%./g, (token) => tokens[token] ?? token);
  return isAbsolute(file) ? file : join(home, file);
}

/** The Node that the user gets in a terminal. Version managers such as nvm set it up only in an interactive shell. */
export function findLoginNode(account: Account): string | null {
  const { home, shell } = account;
  if (!statSync(home, { throwIfNoEntry: false })?.isDirectory()) return null;
  const words = [shell, '-l', '-i', '-c', `node -p '"node=" + process.execPath'`];
  const { output } = tryProgramAs(account, words, { cwd: home, timeout: shellTimeoutMs });
  return /node=(\/.*)$/m.exec(output)?.[1] ?? null;
}
