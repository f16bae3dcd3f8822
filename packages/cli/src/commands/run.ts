import { resolve } from 'node:path';
import { commandWords } from '@limpet/cli-base/app/as-is';
import { scriptEndingPattern } from '@limpet/cli-base/line/arguments';
import { clientCommand, findRunDir, flag, type Invocation, usageError } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { LimpetError, shellWord } from '@limpet/core';
import {
  appFolderOf,
  findAccount,
  isInside,
  readServices,
  readUnitVariables,
  realOf,
  rootsFilesVariable,
  type Service,
  serviceError,
  startArguments,
  statOf,
  userOf,
  workingFolderOf,
} from '@limpet/service';
import type { QueryResult } from '@limpet/supervisor';
import { createMark, groupMarkName, ShellCommand } from '@limpet/system';
import { hasTerminal } from '../start/run-cluster.ts';
import { planNextStart } from './start.ts';

type Launch = QueryResult<'run-launch'>;

/** Of the caller's other variables, a stray DATABASE_URL would choose the database. */
const terminalNames = ['TERM', 'COLORTERM', 'NO_COLOR'];

export const run = clientCommand({
  name: 'run',
  usage: "run '<command>' [options]",
  summary: "runs a command once, with the app's folder, user and variables",
  about:
    "Runs a command in /bin/sh, in the same way as a job and in the live version, and returns its exit code. The command can read your input, and Ctrl-C reaches it. Your shell's variables are not passed on, except the terminal settings. Only root and the app's user may run it. It needs a running cluster or an installed service, which may be stopped.",
  words: [0, Number.POSITIVE_INFINITY],
  flags: [{ ...flag('--release <folder>', 'The release of a push, which does not serve yet.'), isHidden: true }],
  examples: [
    ["limpet run 'npx knex migrate:latest' && limpet restart", 'migrates the database, and then loads the new code'],
    ['limpet run sh', "opens a shell in the app's environment"],
  ],
  async run(call) {
    const line = readRunLine(call);
    const isOnTerminal = hasTerminal();
    // Under nohup, the shell still sends SIGHUP when its terminal closes, and Node has undone the ignoring of that signal.
    if (!isOnTerminal) process.on('SIGHUP', () => {});
    call.screen.progress(null);
    const caller = { ...call.environment };
    const [release = null] = call.flags.get('--release') ?? [];
    const { cwd, env } = await findLaunch(call, release).catch((error: unknown) => {
      refuseAppFile(call, call.folder);
      throw error;
    });
    refuseAppFile(call, cwd);
    const pushed = release === null ? null : appFolderOf(release);
    const command = new ShellCommand(line, {
      // A cluster that a person has started may work outside the releases.
      cwd: pushed === null || isInside(cwd, pushed) ? cwd : pushed,
      env: {
        ...env,
        ...Object.fromEntries(terminalNames.flatMap((one) => (one in caller ? [[one, caller[one]]] : []))),
      },
      // If a push or a job has started this process, the command stays among their processes.
      mark: [caller[groupMarkName] ?? [], createMark()].flat().join('/'),
      detached: !isOnTerminal,
      stdio: 'inherit',
    });
    // A terminal sends these to the command itself.
    for (const signal of ['SIGINT', 'SIGQUIT'] as const)
      process.on(signal, () => isOnTerminal || command.signal(signal));
    let ending: Promise<unknown> | undefined;
    for (const signal of isOnTerminal ? (['SIGTERM', 'SIGHUP'] as const) : (['SIGTERM'] as const))
      process.on(signal, () => {
        ending ??= command.end(signal, Number.POSITIVE_INFINITY);
      });
    const { code } = await command.exited.catch((error: Error) => {
      throw usageError(`the command cannot be started in ${cwd}: ${error.message}`);
    });
    await ending;
    return code;
  },
});

/** Throws LIMPET_USAGE. */
export function readRunLine({ words, rest }: Pick<Invocation, 'words' | 'rest'>): string {
  const all = commandWords({ words, rest });
  const [first = ''] = all;
  if (first.trim() === '' || (all.length === 1 && first === '.'))
    throw usageError("limpet run needs a command, as in limpet run 'node seed.js'. To serve an app, use limpet start");
  return all.length === 1 ? first : formatCommand(all);
}

/** Throws LIMPET_USAGE for what is `run` in other tools and `start` here: a script that the shell cannot execute in `folder`. */
export function refuseAppFile({ words, rest }: Pick<Invocation, 'words' | 'rest'>, folder: string): void {
  const [first = ''] = [...words, ...rest];
  if (/\s/.test(first) || !scriptEndingPattern.test(first)) return;
  if (first.includes('/') && ((statOf(realOf(resolve(folder, first)) ?? '')?.mode ?? 0) & 0o111) !== 0) return;
  throw usageError(
    `did you mean limpet start ${shellWord(first)}? To run that file once, use limpet run ${shellWord(`node ${shellWord(first)}`)}`,
  );
}

/**
 * The variables that a command would get now. If the present settings cannot be read, those of `release` count, which may repair them.
 * Unlike the command, this leaves the process's variables and folder as they are.
 */
export async function readRunVariables(call: Invocation, release: string): Promise<NodeJS.ProcessEnv> {
  const [variables, folder] = [{ ...process.env }, process.cwd()];
  const read = (from: string | null): Promise<Launch> =>
    findLaunch(call, from).finally(() => {
      setVariables(variables);
      process.chdir(folder);
    });
  const { env } = await read(null).catch((error: unknown) => read(release).catch(() => Promise.reject(error)));
  return env;
}

function setVariables(variables: NodeJS.ProcessEnv): void {
  for (const name of Object.keys(process.env)) delete process.env[name];
  for (const [name, value] of Object.entries(variables)) process.env[name] = value;
}

async function findLaunch(call: Invocation, release: string | null): Promise<Launch> {
  const runDir = await findRunDir(call);
  const { askCluster, assertOwner, findRunDirectory } = await import('@limpet/supervisor');
  // The cluster chooses the folder and the variables, so it must not be another user's.
  assertOwner(findRunDirectory(runDir));
  const service = readServices().find((one) => one.runDir === runDir);
  return await askCluster(runDir, 'run-launch', { release }).catch((error: unknown) => {
    // The service may be stopped or starting, or have a supervisor that is too old for this query.
    if (service === undefined || !(error instanceof LimpetError)) throw error;
    return planLaunch(call, service, release);
  });
}

/** As the service's next start would have it. */
async function planLaunch(call: Invocation, service: Service, release: string | null): Promise<Launch> {
  const account = findAccount(userOf(service));
  if (account === null || account.uid !== process.getuid?.())
    throw serviceError(`only root and the user ${userOf(service)} can run a command in ${service.name}: use sudo`);
  const texts = JSON.parse(call.environment[rootsFilesVariable] ?? '{}');
  const variables = readUnitVariables(service, account, texts);
  const folder = realOf(release === null ? workingFolderOf(service) : appFolderOf(release));
  if (folder === null) throw serviceError(`the app's folder ${workingFolderOf(service)} is missing`);
  // A configuration file that is a module sees the variables and the folder of this process.
  setVariables(variables);
  process.chdir(folder);
  const config = await planNextStart({ ...call, environment: process.env, folder }, startArguments(service));
  return (await import('@limpet/supervisor')).planRunLaunch(config, release);
}
