import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import type { Status } from '@limpet/supervisor';
import { type Changes, readPresent, realOf } from '../machine/changes.ts';
import { type Account, findAccount, serviceError } from '../machine/machine.ts';
import { type Service, workingFolderOf } from '../records/installed-services.ts';
import type { ServicePlan } from '../systemd/service-files.ts';
import { askLimpet } from './ask-limpet.ts';
import type { InstallContext } from './install-context.ts';

/** What the running service says about itself. */
export interface Served {
  readonly account: Account;
  /** Null for a service without an app. */
  readonly file: string | null;
  readonly node: string;
  readonly sleep: Status['sleep'];
}

/** Returns when the service serves. It is started if it does not run on the plan's Node, or if it `hasChanged`. */
export function startService(install: InstallContext, account: Account, hasChanged: boolean): Served {
  const { plan, units, say } = install;
  const isUpToDate = units.isActive && units.runningNode === realpathSync(plan.node);
  if (hasChanged || !isUpToDate || hasNewSandbox(install)) {
    say(
      `waiting until ${plan.name} serves: journalctl -fu ${plan.name} shows its output, and Ctrl-C undoes the install`,
    );
    const journal = units.start();
    if (journal !== null)
      throw serviceError(`${plan.name} does not serve. journalctl -u ${plan.name} says:\n${journal}`);
  }
  const { appFile: file = null, sleep }: Partial<Status> = askLimpet(plan, account, ['status', '--json']);
  // The user's home may have changed.
  return { account: findAccount(account.name) ?? account, file, node: units.runningNode ?? plan.node, sleep };
}

/** The service learns at its start which files of `--static` the app can write. */
function hasNewSandbox({ plan, installed, settings }: InstallContext): boolean {
  const pathsOf = (service?: Service): string => JSON.stringify([service?.writable, service?.shared]);
  return settings.static.length > 0 && pathsOf(plan) !== pathsOf(installed);
}

/** A unit that was changed by hand, or a setting from `systemctl edit`, may start something else. */
export function assertServes(plan: ServicePlan, given: string | null, { file, node }: Served): void {
  const wanted = given === null ? null : join(realpathSync(workingFolderOf(plan)), given);
  if (node === realOf(plan.node) && (wanted === null || (file !== null && realOf(file) === wanted))) return;
  throw serviceError(
    `${plan.name} starts ${file} with ${node}, and not ${wanted} with ${plan.node}: undo your change to ExecStart, which systemctl cat ${plan.name} shows`,
  );
}

/** Otherwise the next start would serve what was deployed last, and not the app that the command line names. */
export function forgetDeploy({ runDir }: ServicePlan, changes: Changes): void {
  const file = join(runDir, 'wishes.json');
  const text = readPresent(file) ?? '';
  if (!text.includes('isDeployed')) return;
  const { isDeployed, ...rest } = JSON.parse(text);
  changes.write(file, JSON.stringify(rest));
}
