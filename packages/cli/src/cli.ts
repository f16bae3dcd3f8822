import { existsSync } from 'node:fs';
import { findSecondTest, openTestRunner } from '@limpet/cli-base/deploy-test/test-runner';
import { type Arguments, parseArguments, withoutFlag } from '@limpet/cli-base/line/arguments';
import type { Command, ExitCode, Invocation } from '@limpet/cli-base/line/command';
import { clientOptions, connect, knownFlags, serviceFlag, usageError } from '@limpet/cli-base/line/command';
import { adviseCommand, adviseWord } from '@limpet/cli-base/line/other-spellings';
import { formatError, openScreen, printableLines, type Screen } from '@limpet/cli-base/terminal/screen';
import { count } from '@limpet/cli-base/terminal/units';
import { type ErrorCode, LimpetError } from '@limpet/core';
import {
  becomeUser,
  findAppTarget,
  findCheckTarget,
  findClusterTarget,
  runAsUser,
  searchCluster,
  type Target,
  yieldToGlobalLimpet,
} from '@limpet/service';
import { stepFlag } from '@limpet/service/upgrade';
import { backup } from './commands/backup.ts';
import { canary } from './commands/canary.ts';
import { check } from './commands/check.ts';
import { compare } from './commands/compare.ts';
import { completionOf } from './commands/completion.ts';
import { curl } from './commands/curl.ts';
import { dashboard } from './commands/dashboard.ts';
import { deploy } from './commands/deploy.ts';
import { drain } from './commands/drain.ts';
import { drill } from './commands/drill.ts';
import { kill } from './commands/kill.ts';
import { logs } from './commands/logs.ts';
import { maintenance } from './commands/maintenance.ts';
import { move } from './commands/move.ts';
import { notify } from './commands/notify.ts';
import { pause } from './commands/pause.ts';
import { receive } from './commands/receive.ts';
import { releases } from './commands/releases.ts';
import { reload } from './commands/reload.ts';
import { restart } from './commands/restart.ts';
import { restore } from './commands/restore.ts';
import { resume } from './commands/resume.ts';
import { rollback } from './commands/rollback.ts';
import { readRunLine, run } from './commands/run.ts';
import { scale } from './commands/scale.ts';
import { service } from './commands/service.ts';
import { session } from './commands/session.ts';
import { sessions } from './commands/sessions.ts';
import { start } from './commands/start.ts';
import { status } from './commands/status.ts';
import { stop } from './commands/stop.ts';
import { top } from './commands/top.ts';
import { undrain } from './commands/undrain.ts';
import { upgrade } from './commands/upgrade.ts';
import { weight } from './commands/weight.ts';
import { why } from './commands/why.ts';
import { type CommandGroups, formatCommandHelp, formatHelp } from './output/help.ts';
import { ownInstallation } from './start/installation.ts';
import { assertPlatform } from './start/plan-start.ts';
import { listServices } from './steps/service-list.ts';
import { adviseForService, wakeFor } from './steps/sleep.ts';

export const commandGroups: CommandGroups = {
  'Run an app': [start, stop, restart, reload, maintenance, run, upgrade, check, service],
  'Deploy a version': [deploy, releases, rollback, canary, receive],
  'Keep your data': [backup, restore],
  'See what happens': [status, top, dashboard, logs, notify, sessions, session, why, curl],
  'Move users and load': [scale, drain, undrain, weight, move],
  'Try failures': [kill, pause, resume, drill, compare],
  'Set up your shell': [completionOf(() => commands)],
};

export const commands: readonly Command[] = Object.values(commandGroups).flat();

const helpWords = ['help', '--help', '-h'];

/** These errors exit with code 2. */
const usageCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'LIMPET_USAGE',
  'LIMPET_OPTIONS',
  'LIMPET_CONFIG_FILE',
  'LIMPET_APP_FILE',
  'LIMPET_APP_TYPESCRIPT',
  'LIMPET_ENV_FILE',
]);

export const exitCodeOf = (code: ErrorCode): ExitCode => (usageCodes.has(code) ? 2 : 1);

/** Runs the command that `argv` (without node and script) asks for, and gives the exit code. Never rejects. @public */
export async function main(argv: readonly string[]): Promise<number> {
  const asJson = argv.slice(0, argv.includes('--') ? argv.indexOf('--') : undefined).includes('--json');
  const screen = openScreen(process.env, asJson);
  try {
    yieldToGlobalLimpet(argv);
    return await runCommand(argv, screen);
  } catch (error) {
    return report(error, asJson, screen);
  } finally {
    screen.progress(null);
  }
}

async function runCommand(argv: readonly string[], screen: Screen): Promise<number> {
  const [name = 'help', ...others] = argv;
  if (name === '--version' || name === '-v') {
    screen.out(ownInstallation().version);
    return 0;
  }
  const layout = { columns: screen.columns(), all: others.includes('all') };
  if (helpWords.includes(name)) {
    const about = others.find((word) => word !== 'all' && !helpWords.includes(word));
    screen.page(
      about === undefined
        ? formatHelp(commandGroups, ownInstallation().version, layout.columns)
        : formatCommandHelp(findCommand(about), layout),
    );
    return 0;
  }
  const call = readCommandLine(argv);
  if (call.flags.has('--help') || call.flags.has('-h')) {
    screen.page(formatCommandHelp(call.command, layout));
    return 0;
  }
  assertPlatform(process.platform);
  const taken = findFlagsTakenByNpm(call, process.env);
  if (taken.length > 0)
    screen.err(
      `npm has taken ${taken.join(' and ')} as its own option: put -- before the arguments, as in \`npm run ${name} -- ${taken[0]} …\``,
    );
  const invocation = { ...call, environment: process.env, folder: process.cwd(), screen };
  const target = await findTarget(call.command, invocation);
  if (target === null) return await listServices(invocation);
  // A test runs as the caller, so its process starts before this one changes its user.
  const testRunner = [deploy, canary].includes(call.command) ? openTestRunner(invocation) : undefined;
  if (target.kind !== 'here') return await runAsUser(target, withoutFlag(argv, serviceFlag.flag), screen, testRunner);
  if (target.account !== undefined) {
    // The user may be unable to read root's installation.
    await import('@limpet/supervisor');
    becomeUser(target.account);
  }
  const secondTest = findSecondTest(argv);
  if (secondTest !== null) screen.err(`warning: ${secondTest}`);
  const placed = { ...target.call, testRunner };
  if (call.words.length < call.command.words[0] && call.command.wordName.startsWith('a node'))
    await refuseWithNodes(call.command, placed);
  screen.progress(`limpet ${name} is working`);
  using _awake = call.command.options === clientOptions ? await wakeFor(name, placed) : null;
  return await call.command.run(placed);
}

/** Null for the status of several services. */
async function findTarget(command: Command, call: Invocation): Promise<Target | null> {
  if (command === status) return await searchCluster(call);
  // It needs root's rights, and finds its service itself.
  if (command === upgrade && !call.flags.has(stepFlag)) return { kind: 'here', call };
  if (command === run) return await findRunTarget(call);
  if (command.options === clientOptions) return await findClusterTarget(call);
  if (command === check) return findCheckTarget(call);
  return [start, drill, compare, receive].includes(command) ? findAppTarget(call) : { kind: 'here', call };
}

/** Root keeps its terminal from another user's command, so that needs a process of its own. */
async function findRunTarget(call: Invocation): Promise<Target> {
  readRunLine(call);
  const target = await findClusterTarget(call);
  if (target.kind !== 'here' || target.account === undefined) return target;
  return { kind: 'user', account: target.account, runDir: target.call.flags.get('--run-dir')?.[0] ?? '' };
}

/** For a command that lacks its node: throws the usage error with the names to choose from, if a cluster runs. */
async function refuseWithNodes({ name, wordName }: Command, call: Invocation): Promise<void> {
  const status = await connect({ ...call, problems: [] })
    .then((ask) => ask('status', null))
    .catch(() => null);
  const [first] = status?.nodes ?? [];
  if (status === null || first === undefined) return;
  const nodes = status.nodes.map(
    ({ id, health, sessions }) => `${id} (${health === 'alive' ? count(sessions.primary, 'session') : health})`,
  );
  const example = formatOwnCommand(call.environment, name, [first.id]);
  throw usageError(`limpet ${name} needs ${wordName}, as in \`${example}\`. The nodes are ${nodes.join(', ')}`);
}

/** A command as the user has to type it: through npm's script of that name if this one came through it. */
const formatOwnCommand = (environment: Invocation['environment'], name: string, words: readonly string[]): string =>
  [environment.npm_lifecycle_event === name ? `npm run ${name} --` : `limpet ${name}`, ...words].join(' ');

/** Without `--`, `npm run` passes no flag on to its script, and only names it in a variable. */
export function findFlagsTakenByNpm(
  { command, flags }: Pick<ReturnType<typeof readCommandLine>, 'command' | 'flags'>,
  environment: Invocation['environment'],
): readonly string[] {
  if (environment.npm_lifecycle_event !== command.name) return [];
  const isTaken = (flag: string): boolean => `npm_config_${flag.slice(2).replaceAll('-', '_')}` in environment;
  return [...knownFlags(command).keys()].filter((flag) => flag.startsWith('--') && !flags.has(flag) && isTaken(flag));
}

/** Parses `argv` and collects its problems, but does not validate option values. Throws LIMPET_USAGE for an unknown command. */
export function readCommandLine([name = 'help', ...others]: readonly string[]): Arguments & {
  readonly command: Command;
} {
  const command = findCommand(name);
  const { words, flags, rest, problems } = parseArguments(others, knownFlags(command));
  const [least, most] = command.words;
  const wrong = [...problems];
  if (words.length < least) wrong.push(`limpet ${command.name} needs ${command.wordName}: limpet ${command.usage}`);
  for (const word of words.slice(most))
    wrong.push(`"${word}" is an unexpected argument${adviseWord(name, word) || `: limpet ${command.usage}`}`);
  return { command, words: words.slice(0, most), flags, rest, problems: wrong };
}

function findCommand(name: string): Command {
  const found = commands.find((one) => one.name === name);
  if (found !== undefined) return found;
  const what = name.startsWith('-') ? 'option' : 'command';
  const known = commands.map((one) => one.name);
  throw usageError(`unknown ${what} ${name}${adviseCommand(name, known, existsSync(name))}`);
}

function report(error: unknown, asJson: boolean, screen: Screen): ExitCode {
  if (!(error instanceof LimpetError)) {
    screen.err('', printableLines(error instanceof Error ? (error.stack ?? error.message) : String(error)));
    return 1;
  }
  adviseForService(error);
  const { code, message } = error;
  if (asJson) screen.out(JSON.stringify({ error: { code, message } }));
  else screen.err('', formatError(error, screen));
  return exitCodeOf(code);
}
