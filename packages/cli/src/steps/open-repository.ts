import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { flag, type Invocation } from '@limpet/cli-base/line/command';
import { isRoot, serviceError } from '@limpet/service';

/* What `limpet backup list` and `limpet restore` have in common. */

export const fromFlag = flag(
  '--from <repository>',
  "The repository. Its password comes from RESTIC_PASSWORD, or you are asked for it. Default: this server's own repository.",
);

/** It is imported late, so that other commands do not load it. */
export const loadBackups = () => import('@limpet/service/backup');

export function assertRoot(): void {
  if (!isRoot()) throw serviceError('only root can use the backups: use sudo');
}

export const canAsk = (): boolean => process.stdin.isTTY && process.stdout.isTTY;

/** Resolves with the line that the user types. Throws LIMPET_SERVICE at Ctrl-C and Ctrl-D. */
export async function askOnTerminal({ screen }: Invocation, question: string, isSecret = false): Promise<string> {
  screen.progress(null);
  const output = isSecret ? new Writable({ write: (_chunk, _encoding, done) => done() }) : process.stdout;
  using lines = createInterface({ input: process.stdin, output, terminal: true });
  if (isSecret) process.stdout.write(question);
  try {
    return await lines.question(question);
  } catch {
    throw serviceError('the command was cancelled');
  } finally {
    if (isSecret) process.stdout.write('\n');
  }
}

/** `serverId` is this server's, unless the command line or the environment names the repository. */
export async function openRepository(call: Invocation) {
  const { assertRestic, nameOfRepository, Restic, readBackupSettings, takeAccess } = await loadBackups();
  assertRestic();
  const [given, own] = [takeAccess(process.env, call.flags.get(fromFlag.flag)?.[0]), readBackupSettings()];
  const repository = given.repository ?? own?.repository;
  if (repository === undefined)
    throw serviceError('this server has no backups of its own: name the repository with --from');
  const variables = { ...(repository === own?.repository && own.variables), ...given.variables };
  if (variables.RESTIC_PASSWORD === undefined) {
    const name = nameOfRepository(repository);
    const typed = canAsk() ? (await askOnTerminal(call, `Password of ${name}: `, true)).trim() : '';
    if (typed === '') throw serviceError(`${name} needs its password: set RESTIC_PASSWORD`);
    variables.RESTIC_PASSWORD = typed;
  }
  return {
    restic: new Restic({ repository, variables }, call.screen.err),
    serverId: given.repository === undefined ? own?.serverId : undefined,
  };
}
