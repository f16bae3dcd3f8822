import { spawn } from 'node:child_process';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { duration } from '@limpet/config';
import { flag, type Invocation, usageError } from '../line/command.ts';
import { readFlag } from '../line/flag-values.ts';
import { packageFiles } from '../package-files.ts';

/*
 * The runner is a process that runs the command of `--test` as the caller. It starts before Limpet gives up root's rights, and its link may
 * then belong to the service's user. So all that it accepts over that link is the number of a port. It replies with the exit code,
 * and ends the command's processes when the link closes.
 */

/** Names the descriptor under which a process has inherited the link to a runner. */
export const runnerVariable = 'LIMPET_TEST_RUNNER_FD';

export interface TestCommand {
  readonly command: string;
  readonly timeoutMs: number;
}

export const testTimeoutFlag = flag('--test-timeout <time>', 'Time limit for the test command. Default: 10m.');

/** Undefined without `--test`. Throws LIMPET_USAGE. */
export function readTestCommand(call: Invocation): TestCommand | undefined {
  const [command] = call.flags.get('--test') ?? [];
  const timeoutMs = readFlag(call, '--test-timeout', duration(1_000, 24 * 3_600_000), 600_000);
  // An empty command exits with 0, and may come from a variable that is not set.
  if (command?.trim() === '') throw usageError('--test needs a command');
  if (command === undefined && call.flags.has('--test-timeout')) throw usageError('--test-timeout needs --test');
  return command === undefined ? undefined : { command, timeoutMs };
}

/** As with other flags, the last one wins. The owner may believe that both have passed. */
export function findSecondTest(argv: readonly string[]): string | null {
  const own = argv.includes('--') ? argv.slice(0, argv.indexOf('--')) : argv;
  if (own.filter((word) => /^--test(?:=|$)/.test(word)).length < 2) return null;
  return "only the last --test runs. To run several commands, join them: --test 'first && second'";
}

/** Returns the link to the runner; undefined without `--test`. */
export function openTestRunner({ flags, environment }: Pick<Invocation, 'flags' | 'environment'>): Duplex | undefined {
  const [command] = flags.get('--test') ?? [];
  if (command === undefined) return undefined;
  const inherited = environment[runnerVariable];
  const link = inherited ? new Socket({ fd: Number(inherited) }) : startRunner(command, flags.has('--json'));
  // The end of the link says all that matters.
  return link.on('error', () => {}).unref();
}

export function startRunner(line: string, asJson: boolean, place = { cwd: process.cwd(), env: process.env }): Socket {
  const runner = spawn(process.execPath, [packageFiles.testRunner], {
    // It has to outlive a Ctrl-C.
    detached: true,
    stdio: ['pipe', asJson ? 2 : 1, 2, 'pipe'],
  });
  runner.stdin?.on('error', () => {}).end(JSON.stringify({ line, ...place }));
  const link = runner.stdio[3] as Socket;
  runner.on('error', () => link.destroy()).unref();
  return link;
}

/** Runs the command against the port. Resolves with null if it passes, and otherwise with why it has failed. */
export function runTestCommand(runner: Duplex, port: number): Promise<string | null> {
  return new Promise((resolve) => {
    const onClose = (): void => resolve('the command was killed');
    if (runner.destroyed) return onClose();
    runner.once('close', onClose).once('data', (reply) => {
      const code = Number.parseInt(String(reply), 10);
      resolve(code === 0 ? null : `the command has exited with ${code}`);
    });
    runner.write(`${port}\n`);
  });
}
