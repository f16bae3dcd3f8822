import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Config, readEnvFile } from '@limpet/config';
import { attempt, messageOf, shellWord } from '@limpet/core';
import { readJson, replaceFile, runDirectoryAt, withoutPreloads } from '@limpet/supervisor';
import { ShellCommand } from '@limpet/system';
import { describeFailedStart, type NotifiedSite } from './incidents.ts';
import type { Notification } from './ledger.ts';

/**
 * The content of `notify-command.json`: how to run the command of `--notify`, as the last start or reload has found it. It serves those who
 * cannot read the configuration, which may be the very reason why the service does not start. Fields are only added.
 */
export interface NotifyCommand extends NotifiedSite {
  readonly line: string;
  /** The value of LIMPET_SERVICE. */
  readonly name: string;
  readonly cwd: string;
  /** With the variables that each had when it was last readable. */
  readonly envFiles: readonly { readonly path: string; readonly variables: Readonly<Record<string, string>> }[];
  /** Those that the app's start script sets. */
  readonly variables: Readonly<Record<string, string>>;
  readonly tls: Config['tls'];
}

export const runMsMax = 15_000;
/** Before each run for one message. */
export const pausesMs = [0, 2_000, 10_000, 30_000] as const;
/** The user and the group that run the command in place of root. */
const nobodyId = 65_534;

export function filesOfCommand(runDir: string) {
  const { notifyCommand } = runDirectoryAt(runDir);
  return { json: `${notifyCommand}.json`, script: `${notifyCommand}.sh`, usedScript: `${notifyCommand}.used` };
}

export function readNotifyCommand(runDir: string): NotifyCommand | null {
  const saved = readJson(filesOfCommand(runDir).json) as NotifyCommand | null;
  return typeof saved?.line === 'string' && Array.isArray(saved.envFiles) ? { ...saved, runDir } : null;
}

/** Returns whether another process can find the command, as it may from an earlier start if the disk is full. */
export function saveNotifyCommand(command: NotifyCommand): boolean {
  const { json, script } = filesOfCommand(command.runDir);
  const text = JSON.stringify(command);
  try {
    if (JSON.stringify(readJson(json)) !== text) replaceFile(json, text, false);
  } catch {
    return readNotifyCommand(command.runDir)?.line === command.line;
  }
  if (command.service !== null) attempt(() => replaceFile(script, formatScript(command), false), undefined);
  return true;
}

/** The command with the present variables of its env files, as far as they can be read. */
export const withPresentFiles = (command: NotifyCommand): NotifyCommand => ({
  ...command,
  envFiles: command.envFiles.map((file) => attempt(() => ({ ...file, variables: readEnvFile(file.path) }), file)),
});

const fileVariablesOf = ({ envFiles }: NotifyCommand): Readonly<Record<string, string>> =>
  Object.assign({}, ...envFiles.map(({ variables }) => variables));

type Sendable = Omit<Notification, 'attempts'>;

function formatInput({ name }: NotifyCommand, { event, subject, lines }: Sendable) {
  const title = `${name}: ${subject}`;
  const variables = { LIMPET_EVENT: event, LIMPET_SUBJECT: title, LIMPET_SERVICE: name };
  return { text: `${[`${title}.`, ...lines].join('\n')}\n`, variables };
}

/**
 * Runs the command once, and ends what is left of it when its time is over. Resolves with null if it has succeeded, and otherwise with
 * `exit 7` or the like. `inherited`: the supervisor's own variables. `onOutput` gets what the command prints.
 */
export async function runNotifyCommand(
  saved: NotifyCommand,
  inherited: NodeJS.ProcessEnv,
  message: Sendable,
  onOutput?: (text: string) => void,
): Promise<string | null> {
  const command = withPresentFiles(saved);
  const { text, variables } = formatInput(command, message);
  const env = { ...fileVariablesOf(command), ...inherited, ...command.variables, ...variables };
  const isRoot = process.getuid?.() === 0;
  const output = onOutput ? 'pipe' : 'ignore';
  let timer: NodeJS.Timeout | undefined;
  try {
    const running = new ShellCommand(command.line, {
      cwd: existsSync(command.cwd) ? command.cwd : '/',
      env: { ...env, NODE_OPTIONS: withoutPreloads(inherited.NODE_OPTIONS), ...(isRoot && { HOME: '/nonexistent' }) },
      stdio: ['pipe', output, output],
      ...(isRoot && { uid: nobodyId, gid: nobodyId }),
    });
    const { stdin, stdout, stderr } = running.shell;
    // The command need not read its input.
    stdin?.on('error', () => {}).end(text);
    for (const stream of [stdout, stderr]) stream?.setEncoding('utf8').on('data', (part: string) => onOutput?.(part));
    const isLate = new Promise<null>((resolve) => {
      timer = setTimeout(resolve, runMsMax, null);
    });
    const exit = await Promise.race([running.exited, isLate]);
    if (exit !== null) return exit.code === 0 ? null : `exit ${exit.code}`;
    await running.kill();
    return `no end within ${runMsMax / 1_000} s`;
  } catch (error) {
    return `not started: ${(error as NodeJS.ErrnoException).code ?? messageOf(error)}`;
  } finally {
    clearTimeout(timer);
  }
}

/** The unit runs this script as the service's user after each failure. It needs neither Node nor Limpet, and renames itself to send only once. */
function formatScript(command: NotifyCommand): string {
  const { event, logs } = describeFailedStart(command, false, false);
  const subject = 'the service cannot start, because its Node or its Limpet does not run';
  const lines = ['Visitors cannot reach the site, unless its earlier processes still serve them.', `Logs: ${logs}`];
  const { text, variables } = formatInput(command, { event, subject, lines });
  const assign = (all: Readonly<Record<string, string>>, condition: (name: string) => string): readonly string[] =>
    Object.entries(all)
      .filter(([name]) => /^[A-Za-z_]\w*$/.test(name))
      .map(([name, value]) => `${condition(name)}export ${name}=${shellWord(value)}`);
  const asNobody = process.getuid?.() === 0 ? `setpriv --reuid=${nobodyId} --regid=${nobodyId} --clear-groups ` : '';
  const run = `timeout -s KILL ${runMsMax / 1_000} ${asNobody}/bin/sh -c ${shellWord(command.line)}`;
  return [
    '# Written by limpet start. The arguments are a command that succeeds if Limpet can run, and so can send the message itself.',
    'timeout 10 "$@" >/dev/null 2>&1 && exit 0',
    `mv "$0" ${shellWord(filesOfCommand(command.runDir).usedScript)} || exit 0`,
    `cd ${shellWord(command.cwd)}`,
    ...assign(fileVariablesOf(command), (name) => `[ -n "\${${name}+set}" ] || `),
    ...assign({ ...command.variables, ...variables }, () => ''),
    `PATH=${shellWord(join(command.cwd, 'node_modules/.bin'))}:$PATH`,
    `for pause in ${pausesMs.map((ms) => ms / 1_000).join(' ')}; do`,
    `  sleep $pause; printf %s ${shellWord(text)} | ${run} && break`,
    'done >/dev/null 2>&1 &',
    '',
  ].join('\n');
}
