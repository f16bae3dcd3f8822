import { setTimeout as sleep } from 'node:timers/promises';
import type { ExitCode } from '@limpet/cli-base/line/command';
import { attempt } from '@limpet/core';
import { replacesCopy, versionOf } from '../copies/global-install.ts';
import { addCopy, commandOfPackage, useCopy, usesMachineLimpet } from '../copies/limpet-copy.ts';
import { Changes } from '../machine/changes.ts';
import { problemOf, serviceError, tryProgram } from '../machine/machine.ts';
import { endSignals } from '../machine/push-lock.ts';
import type { Service } from '../records/installed-services.ts';
import { replaceSupervisor } from './replace-supervisor.ts';
import {
  checkReattachment,
  finish,
  prepare,
  report,
  restart,
  runAsService,
  stepFlag,
  type UpgradeContext,
} from './upgrade-steps.ts';

/* The upgrade of a service that runs a copy of the machine's Limpet. */

/** How long systemd gets to start a supervisor again after one has failed. */
const retryMs = 30_000;
const pollMs = 100;

export const getsNewCopy = (service: Service): boolean =>
  usesMachineLimpet(service) && replacesCopy(attempt(() => versionOf(service.command), null));

/** Gives the service a copy of this Limpet. After a failure or an interruption, the service has its former copy again. */
export async function upgradeCopy(upgrade: UpgradeContext, isRestart: boolean): Promise<ExitCode> {
  const { service, units, say } = upgrade;
  const [copied, linked, isRunning] = [new Changes(), new Changes(), units.isWanted];
  using interruption = postponeSignals();
  let folder: string;
  try {
    folder = addCopy(service.name, copied);
    await prepare(upgrade, { ...service, command: commandOfPackage(folder) }, isRestart || !isRunning);
    await interruption.throwIfSignalled();
  } catch (error) {
    copied.undo();
    throw error;
  }
  // A failure leaves the new copy in place, because a process may still run from it. The next upgrade deletes it.
  useCopy(service.name, folder, linked);
  let hasNewSupervisor = false;
  let code: ExitCode;
  try {
    if (isRestart) code = restart(upgrade);
    else if (!isRunning) code = report(upgrade, 'does not run, and its next start has');
    else {
      say('replacing the supervisor');
      await replaceSupervisor(units);
      hasNewSupervisor = true;
      await interruption.throwIfSignalled();
      code = await finish(upgrade);
    }
  } catch (error) {
    const state = await goBack(upgrade, linked, { isRestart, isRunning, hasNewSupervisor });
    throw serviceError(`${problemOf(error)}\n${state}`);
  }
  if (code === 0) linked.commit();
  else upgrade.call.screen.err(await goBack(upgrade, linked, { isRestart, isRunning, hasNewSupervisor }));
  for (const line of linked.lines) say(line);
  return code;
}

/** Until it is disposed of, a signal does not end this process. */
function postponeSignals(): Disposable & { throwIfSignalled(): Promise<void> } {
  let isSignalled = false;
  const onSignal = (): void => {
    isSignalled = true;
  };
  for (const signal of endSignals) process.on(signal, onSignal);
  return {
    async throwIfSignalled() {
      // A signal that has come during a synchronous step is handled only now.
      await sleep(pollMs);
      if (isSignalled) throw serviceError('the upgrade was interrupted');
    },
    [Symbol.dispose]() {
      for (const signal of endSignals) process.off(signal, onSignal);
    },
  };
}

/** Returns the service to its former copy, and a sentence about its state. */
async function goBack(
  { service, units, say }: UpgradeContext,
  linked: Changes,
  { isRestart, isRunning, hasNewSupervisor }: Readonly<Record<'isRestart' | 'isRunning' | 'hasNewSupervisor', boolean>>,
): Promise<string> {
  const { name } = service;
  const failures = linked.undo();
  if (failures.length > 0) return `Limpet could not restore the previous copy for ${name}:\n${failures.join('\n')}`;
  const keeps = `${name} keeps Limpet ${attempt(() => versionOf(service.command), 'as it was')}`;
  if (!isRunning) {
    units.stop();
    return `${keeps}.`;
  }
  say(`going back to the former Limpet of ${name}`);
  try {
    if (isRestart) {
      tryProgram(['systemctl', 'reset-failed', units.service, units.socket]);
      return units.start() === null
        ? `${keeps}, and serves as before.`
        : `${keeps}, but does not start with it either.`;
    }
    // systemd repeats a start that has failed, and the next one has the former copy.
    for (const endMs = performance.now() + retryMs; !units.isActive && performance.now() < endMs;) await sleep(pollMs);
    if (!units.isActive) return `${keeps}, but that supervisor does not start either.`;
    if (!hasNewSupervisor) return `${keeps}, and serves as before.`;
    checkReattachment(service, 'check');
    await replaceSupervisor(units);
    if (runAsService(service, ['upgrade', `${stepFlag}=finish`]).isOk) return `${keeps}, and all processes run it.`;
    return `${keeps}, and its supervisor runs that again. Not all other processes were replaced: see limpet status --service ${name}`;
  } catch (error) {
    return `${keeps} for its next start, but its processes could not go back: ${problemOf(error)}`;
  }
}
