import { execFile } from 'node:child_process';
import { type Service, userOf } from './installed-services.ts';
import { commandAs, findAccount, isRoot, systemPath, variablesOf } from './machine.ts';

/** The object that a command with `--json` has printed. A configuration file may print lines of its own. */
export const parseResult = (output: string) =>
  JSON.parse(output.split('\n').findLast((line) => line.startsWith('{')) ?? '{}');

const statusBytesMax = 16 * 1024 * 1024;

/** The output of `limpet status --json`, from the service's own Limpet and as its user. Null if that takes longer than `timeoutMs`. */
export function askStatus(service: Service, timeoutMs: number): Promise<string | null> {
  const account = isRoot() ? findAccount(userOf(service)) : undefined;
  if (account === null) return Promise.resolve('');
  const words = [service.node, '--', service.command, 'status', '--json'];
  const env = { PATH: systemPath, LIMPET_RUN_DIR: service.runDir, ...(account && variablesOf(account)) };
  const options = { cwd: '/', env, timeout: timeoutMs, killSignal: 'SIGKILL', maxBuffer: statusBytesMax } as const;
  return new Promise((resolve) => {
    // In a session of its own, the user's code cannot reach root's terminal.
    execFile('setsid', account ? commandAs(account, words) : words, options, (error, stdout) =>
      resolve(error?.killed ? null : stdout),
    );
  });
}
