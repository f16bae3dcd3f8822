import { type ExitCode, findRunDir, type Invocation, serviceFlag, usageError } from '@limpet/cli-base/line/command';
import { refuseProblems } from '@limpet/config';
import { updateEarlierLauncher } from '../copies/launcher.ts';
import { findAccount, isRoot, problemOf, serviceError } from '../machine/machine.ts';
import { lockServices } from '../machine/services-lock.ts';
import { Units } from '../machine/units.ts';
import { warnOfPublicState } from '../permissions/close-files.ts';
import { warnOfOpenFolder } from '../permissions/sites-apart.ts';
import { listDamagedRecords, readServices, type Service, serviceNamed, userOf } from '../records/installed-services.ts';
import { findClusterTarget } from '../target/find-target.ts';
import { adviseInstall, findUpgradeWarnings } from '../target/upgrade-advice.ts';
import { getsNewCopy } from './upgrade-copy.ts';
import { upgradeService } from './upgrade-service.ts';
import { sayOf } from './upgrade-steps.ts';

/* Which services `limpet upgrade` means, and their order. */

export async function beginUpgrade(call: Invocation): Promise<ExitCode> {
  const one = call.flags.has('--all') ? null : await findService(call);
  if (one === null) assertNamesNoService(call);
  if (!isRoot()) throw serviceError(`only root can upgrade ${one?.name ?? 'services'}: use sudo`);
  const say = sayOf(call);
  lockServices(say);
  for (const line of updateEarlierLauncher()) say(line);
  // The command for which this one has waited may have changed the record.
  if (one !== null) return await upgradeAndAdvise(serviceNamed(readServices(), one.name), call);
  return await upgradeAll(call);
}

async function findService(call: Invocation): Promise<Service> {
  const target = await findClusterTarget(call);
  const runDir = target.kind === 'here' ? await findRunDir(target.call) : null;
  const service = target.kind === 'here' ? readServices().find((one) => one.runDir === runDir) : target.service;
  if (service !== undefined) return service;
  throw serviceError(
    'limpet upgrade works only for a service that limpet service install has created. For any other cluster, run limpet stop and then limpet start, which keeps its sessions',
  );
}

function assertNamesNoService({ flags, problems }: Invocation): void {
  refuseProblems(problems);
  const named = [serviceFlag.flag, '--run-dir', '--config'].find((flag) => flags.has(flag));
  if (named !== undefined) throw usageError(`pass either --all or ${named}`);
}

/** An app's own Limpet stays as it is, which the operator of a global install may not expect. */
async function upgradeAndAdvise(service: Service, call: Invocation): Promise<ExitCode> {
  const code = await upgradeService(service, call);
  if (code !== 0) return code;
  for (const line of await findUpgradeWarnings(service.runDir, adviseInstall, findAccount(userOf(service))))
    sayOf(call)(line);
  for (const line of [...warnOfPublicState(service.name), ...warnOfOpenFolder(service)]) sayOf(call)(line);
  return 0;
}

async function upgradeAll(call: Invocation): Promise<ExitCode> {
  const [damaged] = listDamagedRecords();
  if (damaged !== undefined)
    throw serviceError(`${damaged} is damaged: restore it, or install that service again. Nothing was changed.`);
  const services = readServices().toSorted((one, other) => one.name.localeCompare(other.name, 'en'));
  if (services.length === 0) throw serviceError('limpet service install has not created any service on this machine');
  const say = sayOf(call);
  // `--restart` must not start a service that its owner has stopped.
  const withoutRestart = { ...call, flags: new Map([...call.flags].filter(([flag]) => flag !== '--restart')) };
  for (const [at, service] of services.entries()) {
    const { name } = service;
    const isRunning = new Units(name).isWanted;
    say(`== ${name} (${at + 1} of ${services.length})`);
    if (!isRunning && !getsNewCopy(service)) {
      say(`${name} does not run, and its next start has the installed Limpet and Node`);
      continue;
    }
    const later = services.slice(at + 1).map((one) => one.name);
    const stopped = `The upgrade has stopped at ${name}${later.length === 0 ? '' : `, and has not touched ${later.join(', ')}`}. Fix the cause, and then run limpet upgrade --all again.`;
    const code = await upgradeAndAdvise(service, isRunning ? call : withoutRestart).catch((error: unknown) => {
      throw serviceError(`${problemOf(error)}\n${stopped}`);
    });
    if (code === 0) continue;
    call.screen.err(stopped);
    return code;
  }
  return 0;
}
