import { existsSync, realpathSync } from 'node:fs';
import { relative } from 'node:path';
import { release } from '@limpet/core';
import { versionOf } from '../copies/global-install.ts';
import { usesMachineLimpet } from '../copies/limpet-copy.ts';
import { may } from '../files/access.ts';
import type { NamedFiles } from '../files/app-files.ts';
import { assertKnowsFront } from '../front/sites.ts';
import { isCertbotFile } from '../https/certbot-advice.ts';
import { type Account, asUser, serviceError, type tryProgram, tryProgramAs } from '../machine/machine.ts';
import { commandIn } from '../plan/choose-limpet.ts';
import { startArguments } from '../records/installed-services.ts';
import type { ServicePlan } from '../systemd/service-files.ts';
import { parseResult } from '../target/run-as-user.ts';
import { presentFolderOf, type Say } from './install-context.ts';

/* What an install asks the service's own Limpet, as the service's user. */

/** The app may have changed its Limpet or its configuration file, so that a command never ends. */
export const limited = { timeout: 120_000 };

const commandOf = (plan: ServicePlan): string =>
  usesMachineLimpet(plan) ? plan.command : (commandIn(presentFolderOf(plan)) ?? plan.hookCommand);

function runLimpet(plan: ServicePlan, account: Account, words: readonly string[]): ReturnType<typeof tryProgram> {
  const folder = presentFolderOf(plan);
  const env = { LIMPET_RUN_DIR: plan.runDir, PWD: folder };
  return tryProgramAs(account, [plan.node, '--', commandOf(plan), ...words], {
    cwd: folder,
    env,
    ...limited,
  });
}

export function askLimpet(plan: ServicePlan, account: Account, words: readonly string[]) {
  return parseResult(runLimpet(plan, account, words).output);
}

export function assertCanRun(plan: ServicePlan, account: Account): void {
  const folder = presentFolderOf(plan);
  const command = commandOf(plan);
  const closed = [plan.node, plan.folder, folder, command].find((path) => !may(account, '-r', path));
  if (closed !== undefined)
    throw serviceError(
      `the user ${account.name} cannot read ${closed}: install Node for all users, and put the app in a folder such as /srv/${plan.name} that all can read. Or run the service as the login that owns them, with --user`,
    );
  const remedy = usesMachineLimpet(plan)
    ? `run limpet upgrade --service ${plan.name}`
    : 'install this version of Limpet in the app';
  if (!runLimpet(plan, account, ['service', '--help']).isOk)
    throw serviceError(`${command} is too old for these units, or damaged: ${remedy}`);
  // If the app's own Limpet is behind, the hook runs a copy of this one. But the app's Limpet still runs migrations and rollbacks.
  const [flag] = [
    plan.appDir !== undefined && '--app-dir',
    usesMachineLimpet(plan) && plan.buildEnv !== undefined && '--build-env',
    usesMachineLimpet(plan) && plan.skipsSubmodules && '--no-submodules',
  ].filter(Boolean);
  if (flag && !runLimpet(plan, account, ['receive', '--help', 'all']).output.includes(flag))
    throw serviceError(`${command} is too old for ${flag}: ${remedy}`);
  if (plan.front !== undefined) assertKnowsFront(runLimpet(plan, account, ['--version']).output, command, remedy);
}

/** Tries the settings as the user. Returns the app's file, relative to the service's folder, or null if there is no app. */
export function checkSettings(plan: ServicePlan, named: NamedFiles, account: Account, say?: Say): string | null {
  const { app, problems = [], withheld = [] } = askLimpet(plan, account, ['check', '--json', ...startArguments(plan)]);
  if (problems.length > 0) throw serviceError(problems.join('\n'));
  for (const line of withheld) say?.(line);
  if (app !== undefined)
    return app && asUser(account, () => relative(realpathSync(presentFolderOf(plan)), realpathSync(app)));
  const { output } = runLimpet(plan, account, ['check', ...startArguments(plan)]);
  // A moved certificate would miss its renewals.
  const movable = named.allOutside.filter((path) => !isCertbotFile(path));
  const remedy = movable.some((path) => existsSync(path) && !may(account, '-r', path))
    ? `\nIf you have named that file yourself, move it into ${plan.folder}, where Limpet lets the user read it.`
    : '';
  throw serviceError(`as the user ${account.name}, limpet check says:\n${output}${remedy}${explainCopy(plan, output)}`);
}

/** Why the service's copy of Limpet may refuse settings that this Limpet has accepted. */
function explainCopy(plan: ServicePlan, output: string): string {
  if (!usesMachineLimpet(plan)) return '';
  if (output.includes('@redis/client'))
    return `\nLimpet loads that package from beside its own, so also run npm install with Limpet's tarball in ${plan.folder}.`;
  const version = versionOf(plan.command);
  return version === release.version
    ? ''
    : `\n${plan.name} has Limpet ${version}. For an option of ${release.version}, first run: limpet upgrade --service ${plan.name}`;
}
