import { createHash } from 'node:crypto';
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { formatCommand } from '../command-line/shell-line.ts';
import { parseJsonLine } from '../output/log-entries.ts';
import {
  type InstalledService,
  readServices,
  recordFileOf,
  type Service,
  startArguments,
  stateFolderOf,
  workingFolderOf,
} from './installed-services.ts';
import { type Account, asUser, findAccount, runProgram, serviceError, tryProgram } from './machine.ts';
import { commandFor } from './plan-service.ts';
import { filesOf, repositoryOf, type ServicePlan, unitsFolder } from './service-files.ts';

type Say = (line: string) => void;
type Change = 'none' | 'service' | 'port';

const launcherFile = '/usr/local/bin/limpet';
/** Users from this id on are people, whose shared memory logind deletes when they log out. */
const personUidMin = 1_000;
const journalLines = 40;

const digestOf = (text: string): string => createHash('sha256').update(text).digest('hex');

const addressesIn = (unit: string | null): string | undefined => unit?.match(/^ListenStream=.*/gm)?.join();

/** Null if there is no file. A link, such as that of a masked unit, is a person's work, and equals no text. */
function readPresent(path: string): string | null {
  const stat = lstatSync(path, { throwIfNoEntry: false });
  return stat === undefined ? null : stat.isFile() ? readFileSync(path, 'utf8') : '';
}

/** Replaces the file at once. Its mode does not depend on the umask. */
function writeWhole(path: string, text: string): void {
  if (mkdirSync(dirname(path), { recursive: true }) !== undefined) chmodSync(dirname(path), 0o755);
  writeFileSync(`${path}.new`, text, { flush: true });
  chmodSync(`${path}.new`, text.startsWith('#!') ? 0o755 : 0o644);
  renameSync(`${path}.new`, path);
}

/** Makes or updates the service, and returns when it serves. Throws LIMPET_SERVICE. */
export function installService(plan: ServicePlan, installed: InstalledService | undefined, say: Say): void {
  const { addresses, stopSeconds, defaults, ...service } = plan;
  const { name } = service;
  assertNameIsFree(plan, installed);
  const account = prepareAccount(plan, say);
  if (plan.hasReleases) prepareReleases(plan, account, say);

  const digests = { ...installed?.digests };
  let change: Change = 'none';
  for (const { path, text } of filesOf(plan)) {
    const present = readPresent(path);
    if (present !== null && present !== text && digestOf(present) !== digests[path]) {
      say(`warning: ${path} was changed by hand, and stays as it is; --print shows what Limpet would write`);
      continue;
    }
    digests[path] = digestOf(text);
    if (present === text) continue;
    if (path.startsWith(unitsFolder)) writeWhole(path, text);
    else asUser(account, () => writeWhole(path, text));
    if (addressesIn(present) !== addressesIn(text)) change = 'port';
    else if (change === 'none' && path.endsWith('.service')) change = 'service';
    say(`wrote ${path}`);
  }
  const launcher = formatLauncher(plan, account);
  writeWhole(recordFileOf(name), `${JSON.stringify({ ...service, digests, launcher }, null, 2)}\n`);
  const present = readPresent(launcherFile);
  if (present !== launcher && (present === null || present === installed?.launcher)) {
    writeWhole(launcherFile, launcher);
    say(`wrote ${launcherFile}`);
  }
  startUnits(name, change);
}

/** The name is also that of a user, a folder and two units, none of which may be somebody else's. */
function assertNameIsFree(plan: ServicePlan, installed: InstalledService | undefined): void {
  const { name } = plan;
  const refuse = (why: string) => serviceError(`${why}: choose another name with --name`);
  const other = readServices().find((one) => one.name === name);
  if (other !== undefined && installed === undefined) throw refuse(`${name} is the service of ${other.folder}`);
  const account = findAccount(name);
  if (account !== null && (account.uid === 0 || account.uid >= personUidMin))
    throw refuse(`the service needs a system user of its own, and ${name} is a login`);
  const state = statSync(stateFolderOf(name), { throwIfNoEntry: false });
  if (state !== undefined && state.uid !== account?.uid) throw refuse(`${stateFolderOf(name)} belongs to another user`);
  for (const { path, text } of filesOf(plan).filter((file) => file.path.startsWith(unitsFolder))) {
    const loaded = runProgram(['systemctl', 'show', '--value', '-p', 'FragmentPath', relative(unitsFolder, path)]);
    if (loaded !== '' && loaded !== path) throw refuse(`systemd has ${loaded} already`);
    if (installed === undefined && (readPresent(path) ?? text) !== text)
      throw serviceError(`Limpet has not written ${path}: move it away to replace it, or choose another --name`);
  }
}

/** Makes the user and its folder, and tries whether it can run the app. If it cannot, what was made is removed again. */
function prepareAccount(plan: ServicePlan, say: Say): Account {
  const { name } = plan;
  const state = stateFolderOf(name);
  const isNew = findAccount(name) === null;
  if (isNew) runProgram(['useradd', '--system', '--user-group', '-d', state, '-s', '/usr/sbin/nologin', name]);
  const account = findAccount(name);
  if (account === null) throw serviceError(`useradd has not made the user ${name}`);
  if (mkdirSync(state, { recursive: true }) !== undefined) chownSync(state, account.uid, account.gid);
  const problem = findStartProblem(plan, account);
  if (problem !== null) {
    if (isNew) rmSync(state, { recursive: true });
    if (isNew) tryProgram(['userdel', name]);
    throw serviceError(problem);
  }
  if (isNew) say(`made the user ${name}, and ${state} for its data`);
  return account;
}

function findStartProblem(plan: ServicePlan, { uid, gid }: Account): string | null {
  const { name, node, runDir } = plan;
  const folder = existsSync(workingFolderOf(plan)) ? workingFolderOf(plan) : plan.folder;
  const command = commandFor(folder);
  const options = { uid, gid, cwd: folder, env: { LIMPET_RUN_DIR: runDir, PWD: folder } };
  if (!existsSync(folder)) return `the app's folder ${folder} is missing`;
  const closed = [node, folder, command].find((path) => !tryProgram(['test', '-r', path], { uid, gid }).isOk);
  if (closed !== undefined)
    return `the user ${name} cannot read ${closed}: install Node for all users, and put the app in a folder such as /srv/${name} that all can read`;
  if (!tryProgram([node, command, 'service', '--help'], options).isOk)
    return `${command} is too old for these units, or damaged: install this version of Limpet in the app`;
  const { isOk, output } = tryProgram([node, command, 'check', ...startArguments(plan)], options);
  return isOk ? null : `as the user ${name}, limpet check says:\n${output}`;
}

/** Makes the repository, and a first release from the app's folder. */
function prepareReleases({ name, folder }: Service, account: Account, say: Say): void {
  const state = stateFolderOf(name);
  const { uid, gid } = account;
  const shell = tryProgram(['sh', '-c', 'command -v git-shell']);
  if (!shell.isOk) throw serviceError('--git needs git: install it, for example with apt-get install git');
  // This shell lets the user push over SSH, and nothing else.
  if (/(?:nologin|false)$/.test(account.shell)) runProgram(['usermod', '--shell', shell.output, name]);
  if (!existsSync(repositoryOf(name)))
    runProgram(['git', '-c', 'init.defaultBranch=main', 'init', '--bare', repositoryOf(name)], { uid, gid });
  if (readPresent(join(state, 'current')) !== null) return;
  // The name sorts before the dates of the hook's releases.
  const first = join(state, 'releases/0-installed');
  const source = realpathSync(folder);
  const filter = (path: string): boolean => !['.git', '.limpet'].includes(relative(source, path));
  asUser(account, () => {
    rmSync(first, { recursive: true, force: true });
    cpSync(source, first, { recursive: true, verbatimSymlinks: true, filter });
    symlinkSync(first, join(state, 'current'));
  });
  say(`made ${repositoryOf(name)}, and copied ${folder} to the first release`);
}

/** Root must not run code that the app can change. */
function formatLauncher({ name, node, folder }: Service, { uid, gid }: Account): string {
  const command = commandFor(folder);
  const isWritable = [folder, command].some((path) => tryProgram(['test', '-w', path], { uid, gid }).isOk);
  const line = formatCommand([...(isWritable ? ['runuser', '-u', name, '--'] : []), node, command]);
  return `#!/bin/sh\n# Written by limpet service install.\nexec ${line} "$@"\n`;
}

function startUnits(name: string, change: Change): void {
  const [service, socket] = [`${name}.service`, `${name}.socket`];
  // A socket takes a new address only at its start, and a cluster without one has the port itself.
  if (change === 'port') for (const unit of [service, socket]) tryProgram(['systemctl', 'stop', unit]);
  runProgram(['systemctl', 'daemon-reload']);
  runProgram(['systemctl', 'enable', service]);
  const since = `--since=@${(Date.now() / 1_000).toFixed(3)}`;
  if (change === 'none' && tryProgram(['systemctl', 'is-active', service]).isOk) return;
  // `start` would share the fate of an attempt that systemd has begun before the repair.
  if (tryProgram(['systemctl', 'restart', service]).isOk) return;
  const { output } = tryProgram(['journalctl', '-u', service, '-u', socket, since, '-n', '1000', '-o', 'cat']);
  // Each node fails several times with the same words.
  const said = new Set(
    output.split('\n').map((line) => parseJsonLine(line)?.reason ?? parseJsonLine(line)?.msg ?? line),
  );
  throw serviceError(
    `${name} is installed, but does not serve. Repair the cause and run this again, or remove it with limpet service uninstall. journalctl -u ${name} says:\n${[...said].slice(-journalLines).join('\n')}`,
  );
}

/** Stops the service, which saves its sessions, and removes the units that Limpet has written. */
export function uninstallService({ name, digests, launcher }: InstalledService, say: Say): void {
  const units = [`${name}.service`, `${name}.socket`];
  for (const unit of units.filter((one) => tryProgram(['systemctl', 'cat', one]).isOk))
    runProgram(['systemctl', 'disable', '--now', unit]);
  for (const path of units.map((unit) => join(unitsFolder, unit))) {
    const present = readPresent(path);
    if (present === null) continue;
    const isOwn = digestOf(present) === digests[path];
    if (isOwn) rmSync(path);
    say(isOwn ? `removed ${path}` : `${path} was changed by hand, and stays, disabled`);
  }
  rmSync(recordFileOf(name));
  if (readPresent(launcherFile) === launcher) {
    const [next] = readServices();
    if (next === undefined) rmSync(launcherFile);
    else writeWhole(launcherFile, next.launcher);
  }
  runProgram(['systemctl', 'daemon-reload']);
  tryProgram(['systemctl', 'reset-failed', ...units]);
}
