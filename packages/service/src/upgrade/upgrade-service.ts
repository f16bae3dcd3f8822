import type { ExitCode, Invocation } from '@limpet/cli-base/line/command';
import { usesMachineLimpet } from '../copies/limpet-copy.ts';
import { serviceError } from '../machine/machine.ts';
import { Units } from '../machine/units.ts';
import type { Service } from '../records/installed-services.ts';
import { keepAwake, waitWhile } from '../systemd/sleep.ts';
import { formatUpgradeByRestart } from '../systemd/unit-checks.ts';
import { reloadUnits, replaceSupervisor } from './replace-supervisor.ts';
import { getsNewCopy, upgradeCopy } from './upgrade-copy.ts';
import { finish, prepare, restart, sayOf } from './upgrade-steps.ts';

/** Call it as root, with the lock of the services. Throws LIMPET_SERVICE, or returns the exit code of a step that has printed its result. */
export async function upgradeService(installed: Service, call: Invocation): Promise<ExitCode> {
  const units = new Units(installed.name);
  // The owner may have edited the unit.
  reloadUnits();
  const service = { ...installed, ...units.program };
  const upgrade = { call, service, units, say: sayOf(call) };
  using _awake = await keepAwake(installed);
  // A sleeping site has no process to replace. It is started, which shows that the new version works.
  const isRestart = call.flags.has('--restart') || (await waitWhile(installed, 'waking')) === 'asleep';
  if (!isRestart && units.isWanted && !units.isActive)
    throw serviceError(
      `${service.name} is starting or stopping: see journalctl -u ${service.name}, and run limpet upgrade again when it runs${usesMachineLimpet(service) ? `. If it does not start, run: ${formatUpgradeByRestart(service)}` : ''}`,
    );
  if (getsNewCopy(service)) return await upgradeCopy(upgrade, isRestart);
  if (!isRestart && !units.isActive)
    throw serviceError(
      `${service.name} does not run, and its next start has the installed Limpet and Node: run systemctl start ${service.name}`,
    );
  await prepare(upgrade, service, isRestart);
  if (isRestart) return restart(upgrade);
  upgrade.say('replacing the supervisor');
  await replaceSupervisor(units);
  return await finish(upgrade);
}
