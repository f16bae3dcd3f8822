import { setTimeout as delay } from 'node:timers/promises';
import { hasSleepLock, readProcList, takeSleepLock, tryConnect } from '@limpet/system';
import { serviceError } from '../machine/machine.ts';
import { Units } from '../machine/units.ts';
import { type Service, sleeps } from '../records/installed-services.ts';
import { splitAddress } from './ports.ts';

/* What commands do about `--sleep-after`. Root and the service's user can call all of this, and it does nothing for other services. */

/** `other`: it is awake, stopped or failing, or systemd stops or restarts it on request. */
export type SleepPhase = 'asleep' | 'falling-asleep' | 'waking' | 'other';

const pollMs = 50;
/** An app may take any time to start or to end. After this time a command goes on, and finds the site as it is. */
const waitMsMax = 60_000;
/** systemd reacts to a connection at once. */
const triggerMsMax = 10_000;

/** When the site fell asleep, in milliseconds since the epoch. Null if it is awake or stopped. */
export function asleepSince(service: Service): number | null {
  const units = new Units(service.name);
  return sleeps(service) && units.isAsleep ? units.inactiveSinceMs : null;
}

export function readSleepPhase(service: Service): SleepPhase {
  if (!sleeps(service)) return 'other';
  // First, because the lock ends before systemd learns of the supervisor's exit. A process loses its command line before its sockets.
  if (hasSleepLock('falling-asleep', service.runDir)) return 'falling-asleep';
  const { canWake, state, subState, hasJob, hasFailed, mainPid } = new Units(service.name).readActivity();
  if (!canWake || hasFailed) return 'other';
  if (state === 'inactive') return hasJob ? 'waking' : 'asleep';
  if (subState.startsWith('start')) return 'waking';
  const isExiting = state === 'active' && readProcList(mainPid, 'cmdline').length === 0;
  return isExiting || (state === 'deactivating' && !hasJob) ? 'falling-asleep' : 'other';
}

/** Resolves with the first other phase, or with this one if the time is over. */
export async function waitWhile(service: Service, phase: SleepPhase, limitMs = waitMsMax): Promise<SleepPhase> {
  for (const endMs = performance.now() + limitMs; ; await delay(pollMs)) {
    const present = readSleepPhase(service);
    if (present !== phase || performance.now() > endMs) return present;
  }
}

/**
 * Keeps the site from falling asleep until the result is disposed, or this process ends. If the site is just falling asleep, it waits for
 * the end of that. It does not wake the site, and does not keep visitors from doing so.
 */
export async function keepAwake(service: Service): Promise<Disposable> {
  if (!sleeps(service)) return new DisposableStack();
  const lock = takeSleepLock('awake', service.runDir);
  await waitWhile(service, 'falling-asleep');
  return lock;
}

/** The same, but wakes a sleeping site, and resolves when that start has succeeded or failed. Throws LIMPET_SERVICE if it does not begin. */
export async function wake(service: Service, say: (line: string) => void): Promise<Disposable> {
  using held = new DisposableStack();
  held.use(await keepAwake(service));
  const { name } = service;
  if (readSleepPhase(service) === 'asleep') {
    say(`waking ${name}`);
    const address = new Units(name).listensOn;
    // The connection stays in the socket's queue after its end. It has no bytes, so it needs neither TLS nor a PROXY header.
    const result = await Promise.race([tryConnect(targetOf(address)), delay(triggerMsMax, 'no reply', { ref: false })]);
    if ((await waitWhile(service, 'asleep', result === 'connected' ? triggerMsMax : 0)) === 'asleep')
      throw serviceError(`a connection to ${address} does not wake ${name} (${result}): run systemctl start ${name}`);
  }
  await waitWhile(service, 'waking');
  return held.move();
}

/** Linux takes `0.0.0.0` for this machine, but `::` only if the machine has the address `::1`. */
function targetOf(address: string): { readonly host: string; readonly port: number } {
  const { host, port } = splitAddress(address);
  return { host: host === '::' ? 'localhost' : host, port };
}
