import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Duplex, pipeline } from 'node:stream';
import { runnerVariable } from '@limpet/cli-base/deploy-test/test-runner';
import type { ExitCode } from '@limpet/cli-base/line/command';
import { packageFiles } from '@limpet/cli-base/package-files';
import type { Screen } from '@limpet/cli-base/terminal/screen';
import { usesMachineLimpet } from '../copies/limpet-copy.ts';
import { may } from '../files/access.ts';
import {
  becomeUser,
  commandAs,
  findAccount,
  isRoot,
  serviceError,
  systemPath,
  variablesOf,
} from '../machine/machine.ts';
import { spawnOffTerminal } from '../machine/own-terminal.ts';
import {
  type Service,
  serviceAccountOf,
  startArguments,
  userOf,
  workingFolderOf,
} from '../records/installed-services.ts';
import { readRootsFiles, rootsFilesVariable } from '../systemd/unit-variables.ts';
import type { Target } from './find-target.ts';
import { adviseInstall, findUpgradeWarnings } from './upgrade-advice.ts';

/** The other variables of root's shell may hold its credentials. */
const passedPattern = /^(?:LIMPET_\w+|LC_\w+|LANG|TZ|TERM|COLORTERM|NO_COLOR|PATH|PWD|PORT|NODE_ENV|JOURNAL_STREAM)$/;

const passedSignals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGWINCH'] as const;

/** Runs a command in a process of the target's user. A service's own Limpet runs it, which a push may have upgraded. */
export async function runAsUser(
  target: Exclude<Target, { kind: 'here' }>,
  [verb = '', ...others]: readonly string[],
  screen: Screen,
  testRunner?: Duplex,
): Promise<ExitCode> {
  const { service } = target;
  const account = target.kind === 'user' ? target.account : isRoot() ? serviceAccountOf(target.service) : undefined;
  // The service's own Limpet cannot know that this one is newer.
  const mayWarn = target.kind === 'service' && ['status', 'restart'].includes(verb) && !others.includes('--json');
  const warnings = mayWarn ? await findUpgradeWarnings(target.service.runDir, adviseInstall, account) : [];
  const isDropped = account !== undefined && account.uid !== 0;
  // The command of `limpet run` reads the terminal, so this process stays root's and stands between them.
  const isOffTerminal = isDropped && verb === 'run';
  const rootsFiles = isDropped && service && ['run', 'notify'].includes(verb) ? readRootsFiles(service) : null;
  // An upgrade needs root's rights again afterwards.
  const staysRoot = isOffTerminal || (isDropped && verb === 'upgrade');
  if (isDropped && !staysRoot) becomeUser(account);
  const passed = Object.fromEntries(Object.entries(process.env).filter(([name]) => passedPattern.test(name)));
  const env = isDropped ? { ...passed, ...variablesOf(account) } : process.env;
  // Like a push, the way back must not depend on the current release, whose Limpet may be older or broken.
  const isWayBack =
    verb === 'releases' || (verb === 'rollback' && others.some((word) => /^--(?:previous$|to(?:$|=))/.test(word)));
  const changesRelease = isWayBack && !(service && usesMachineLimpet(service));
  const command =
    service !== undefined && !changesRelease && existsSync(service.command) ? service.command : findOwnCommand(service);
  // `check` reads what the service would read. Other commands may name files relative to the working directory.
  const checked = target.kind === 'service' && verb === 'check' ? target.service : null;
  const given = checked === null ? [] : startArguments({ start: { ...checked.start, rest: [] } });
  if (isOffTerminal && !may(account, '-r', command))
    throw serviceError(`the user ${account.name} cannot read ${command}: run a Limpet that all users can read`);
  const words = [service?.node ?? process.execPath, '--', command, verb, ...given, ...others];
  const cwd = checked === null ? undefined : workingFolderOf(checked);
  const runDir = target.kind === 'service' ? target.service.runDir : target.runDir;
  const [file = '', ...args] = staysRoot ? commandAs(account, words, cwd) : words;
  const variables = {
    ...env,
    ...(runDir !== undefined && { LIMPET_RUN_DIR: runDir }),
    ...(testRunner && { [runnerVariable]: '3' }),
    ...(rootsFiles && { [rootsFilesVariable]: JSON.stringify(rootsFiles) }),
  };
  const child = isOffTerminal
    ? spawnOffTerminal([file, ...args], variables)
    : spawn(file, args, {
        cwd,
        stdio: testRunner ? ['inherit', 'inherit', 'inherit', 'pipe'] : 'inherit',
        // In root's session, the user's code could type commands into root's terminal with TIOCSTI.
        detached: isDropped,
        env: variables,
      });
  // The link passes through this process, so that the test ends if either process is killed.
  if (testRunner) pipeline(testRunner, child.stdio[3] as Duplex, testRunner, () => {});
  const signals = passedSignals.filter((signal) => signal !== 'SIGHUP' || !isOffTerminal);
  const passOn = (signal: NodeJS.Signals): boolean => child.kill(signal);
  for (const signal of signals) process.on(signal, passOn);
  const [code] = await once(child, 'exit').catch((error: Error) => {
    throw serviceError(
      service === undefined
        ? `the user ${account?.name} cannot run this Node (${error.message}): run the command as that user`
        : `the service's Node or folder is missing (${error.message}): run npx limpet service install again`,
    );
  });
  for (const signal of signals) process.off(signal, passOn);
  screen.lines(warnings);
  return code ?? 130;
}

/** This Limpet. If it is in the folder of another site, which the service's user cannot read, the service's own takes its place. */
function findOwnCommand(service: Service | undefined): string {
  const ofService = service ? [join(service.folder, 'node_modules/limpet/bin/limpet.js'), service.command] : [];
  return [packageFiles.command, ...ofService].find(existsSync) ?? packageFiles.command;
}

/** The object that a command with `--json` has printed. A configuration file may print lines of its own. */
export const parseResult = (output: string) =>
  JSON.parse(output.split('\n').findLast((line) => line.startsWith('{')) ?? '{}');

const statusBytesMax = 16 * 1024 * 1024;

/** How to run the service's own Limpet as its user. `through` is a program that gets its words. Throws LIMPET_SERVICE. */
export function planCommand(service: Service, args: readonly string[], through: readonly string[] = []) {
  const account = isRoot() ? serviceAccountOf(service) : undefined;
  const words = [...through, service.node, '--', service.command, ...args];
  const env = { PATH: systemPath, LIMPET_RUN_DIR: service.runDir, ...(account && variablesOf(account)) };
  return { words: account ? commandAs(account, words) : words, env };
}

/** The output of a command of the service's own Limpet, as its user. Null if the timeout has killed it. */
export function askService(
  service: Service,
  args: readonly string[],
  limits: { readonly timeout?: number; readonly signal?: AbortSignal },
): Promise<string | null> {
  const { words, env } = planCommand(service, args);
  const options = { cwd: '/', env, ...limits, killSignal: 'SIGKILL', maxBuffer: statusBytesMax } as const;
  return new Promise((resolve) => {
    // In a session of its own, the user's code cannot reach root's terminal.
    execFile('setsid', words, options, (error, stdout) => resolve(error?.killed ? null : stdout));
  });
}

/** The output of `limpet status --json`. Null if that takes longer than `timeoutMs`. */
export const askStatus = (service: Service, timeoutMs: number): Promise<string | null> =>
  isRoot() && findAccount(userOf(service)) === null
    ? Promise.resolve('')
    : askService(service, ['status', '--json'], { timeout: timeoutMs });
