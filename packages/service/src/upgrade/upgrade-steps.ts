import { type ExitCode, type Invocation, printResult } from '@limpet/cli-base/line/command';
import { syncFront } from '../front/haproxy.ts';
import { serviceError, tryProgramAs } from '../machine/machine.ts';
import type { Units } from '../machine/units.ts';
import { type Service, serviceAccountOf, startArguments, workingFolderOf } from '../records/installed-services.ts';
import { parseResult, runAsUser } from '../target/run-as-user.ts';

/*
 * Root's part of `limpet upgrade`. Only root can talk to systemd, and only the service's user may talk to the cluster. So the Limpet and the
 * Node of the unit take the steps `check` and `finish`, as that user. They may be of another release, so these names must stay.
 */

export const stepFlag = '--step';

/** The app may have changed its Limpet or its configuration file, so that the check never ends. */
const checkMs = 120_000;

export interface UpgradeContext {
  readonly call: Invocation;
  /** With the Node and the Limpet of its unit. */
  readonly service: Service;
  readonly units: Units;
  readonly say: (line: string) => void;
}

/** Prints progress, which `--json` leaves out. */
export const sayOf =
  ({ flags, screen }: Invocation): UpgradeContext['say'] =>
  (line) =>
    void (flags.has('--json') || screen.out(line));

/** Checks the Limpet of `next`, and updates the front. `startsAnew`: it takes no processes over. */
export async function prepare({ say }: UpgradeContext, next: Service, startsAnew: boolean): Promise<void> {
  say(`checking ${next.command} with ${next.node}`);
  if (!startsAnew) checkReattachment(next, 'check');
  // A bad line in `_headers` fails the check, but not the start.
  else if (parseResult(runAsService(next, ['check', '--json', ...startArguments(next)]).output).settings === undefined)
    checkWith(next, ['check', ...startArguments(next)]);
  if (next.front === undefined) return;
  say('reloading the front');
  await syncFront(true);
}

/** The new supervisor replaces the other processes. */
export async function finish({ call, service }: UpgradeContext): Promise<ExitCode> {
  call.screen.progress(null);
  const words = ['upgrade', `${stepFlag}=finish`, ...(call.flags.has('--json') ? ['--json'] : [])];
  return await runAsUser({ kind: 'service', service }, words, call.screen);
}

export function restart(upgrade: UpgradeContext): ExitCode {
  const { service, units, say } = upgrade;
  say(`restarting ${service.name}`);
  const journal = units.start();
  if (journal === null) return report(upgrade, 'has restarted with');
  throw serviceError(`${service.name} does not serve. journalctl -u ${service.name} says:\n${journal}`);
}

export function report({ call, service }: UpgradeContext, what: string): 0 {
  const limpet = runAsService(service, ['--version']).output;
  return printResult(call, { service: service.name, limpet }, [`${service.name} ${what} Limpet ${limpet}`]);
}

/** Runs a command of the service's own Limpet, as its user and in its folder. */
export function runAsService(service: Service, words: readonly string[]): ReturnType<typeof tryProgramAs> {
  const { node, command, runDir } = service;
  const options = { cwd: workingFolderOf(service), env: { LIMPET_RUN_DIR: runDir }, timeout: checkMs };
  return tryProgramAs(serviceAccountOf(service), [node, '--', command, ...words], options);
}

/** Throws LIMPET_SERVICE unless the unit's Limpet runs on its Node, and can take the cluster over or restart it. */
export const checkReattachment = (service: Service, step: 'check' | 'check-restart'): void =>
  checkWith(service, ['upgrade', `${stepFlag}=${step}`]);

function checkWith(service: Service, words: readonly string[]): void {
  const { node, command } = service;
  const checked = runAsService(service, words);
  if (checked.isOk) return;
  const version = runAsService(service, ['--version']);
  const problem = !version.isOk
    ? `${command} does not run with ${node}:\n${version.output}\nInstall a Limpet and a Node that work together.`
    : checked.output.replace(/^limpet: |\s+\[LIMPET_SERVICE\]$/g, '');
  throw serviceError(`${problem}\nNothing was changed.`);
}
