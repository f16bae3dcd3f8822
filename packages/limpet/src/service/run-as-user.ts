import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import type { ExitCode } from '../command-line/command.ts';
import { packageFiles } from '../package-files.ts';
import type { Target } from './find-target.ts';
import { startArguments, userOf, workingFolderOf } from './installed-services.ts';
import { becomeUser, findAccount, isRoot, serviceError, variablesOf } from './machine.ts';

/** The other variables of root's shell may hold its credentials. */
const passedPattern = /^(?:LIMPET_\w+|LC_\w+|LANG|TZ|TERM|COLORTERM|NO_COLOR|PATH|PWD|PORT|NODE_ENV|JOURNAL_STREAM)$/;

/** Runs a command in a process of the target's user. A service's own Limpet runs it, which a push may have upgraded. */
export async function runAsUser(
  target: Exclude<Target, { kind: 'here' }>,
  [verb = '', ...others]: readonly string[],
): Promise<ExitCode> {
  const { service } = target;
  const account = target.kind === 'user' ? target.account : isRoot() ? findAccount(userOf(target.service)) : undefined;
  if (account === null)
    throw serviceError(`the user ${service && userOf(service)} is missing: run limpet service install again`);
  const isDropped = account !== undefined && account.uid !== 0;
  if (isDropped) becomeUser(account);
  const passed = Object.fromEntries(Object.entries(process.env).filter(([name]) => passedPattern.test(name)));
  const env = isDropped ? { ...passed, ...variablesOf(account) } : process.env;
  const command = service !== undefined && existsSync(service.command) ? service.command : packageFiles.command;
  // `check` reads what the service would read. Other commands may name files relative to the working directory.
  const checked = target.kind === 'service' && verb === 'check' ? target.service : null;
  const given = checked === null ? [] : startArguments({ start: { ...checked.start, rest: [] } });
  const child = spawn(service?.node ?? process.execPath, ['--', command, verb, ...given, ...others], {
    cwd: checked === null ? undefined : workingFolderOf(checked),
    stdio: 'inherit',
    // In root's session, the user's code could type commands into root's terminal with TIOCSTI.
    detached: isDropped,
    env: target.kind === 'service' ? { ...env, LIMPET_RUN_DIR: target.service.runDir } : env,
  });
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGWINCH'] as const)
    process.on(signal, () => child.kill(signal));
  const [code] = await once(child, 'exit').catch((error: Error) => {
    throw serviceError(
      service === undefined
        ? `the user ${account?.name} cannot run this Node (${error.message}): run the command as that user`
        : `the service's Node or folder is missing (${error.message}): run npx limpet service install again`,
    );
  });
  return code ?? 130;
}
