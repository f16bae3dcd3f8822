import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { runProgram, serviceError } from '../machine/machine.ts';
import { endSignals } from '../machine/push-lock.ts';
import type { Units } from '../machine/units.ts';

/*
 * The first half of `limpet upgrade`. A supervisor stops its cluster at every signal that it can handle, so it is killed. systemd starts the
 * next one from the unit, and that takes the cluster over.
 */

/** Tells systemd that this one kill is no failure. Its name sorts after the owner's `override.conf`, and a reboot deletes it. */
const dropInOf = (unit: string): string => join('/run/systemd/system', `${unit}.d`, 'zz-limpet-upgrade.conf');

const dropIn = `# Written by limpet upgrade, which deletes it again.
[Service]
SuccessExitStatus=SIGKILL
RestartForceExitStatus=SIGKILL
RestartSec=0
KillMode=process
`;

const pollMs = 100;
/** systemd needs only the time for the unit's ExecStopPost. */
const restartMs = 30_000;

/** In a session of its own, which a Ctrl-C does not reach. */
export const reloadUnits = (): string => runProgram(['setsid', 'systemctl', 'daemon-reload']);

/** Resolves when a new supervisor has taken the cluster over. Otherwise throws LIMPET_SERVICE, and the cluster has no supervisor. */
export async function replaceSupervisor(units: Units): Promise<void> {
  const sinceMs = Date.now();
  const attempt = await killSupervisor(units);
  const isThisAttempt = (): boolean => units.invocation === attempt;
  while (isThisAttempt() && units.isStarting) await sleep(pollMs);
  if (isThisAttempt() && units.isActive) return;
  throw serviceError(
    `the new supervisor does not start. journalctl -u ${units.service} says:\n${units.readJournal(sinceMs)}\nThe old balancers and workers keep serving until --orphan-timeout has passed, which is 10 minutes by default. systemd tries again meanwhile. Fix the cause, and run limpet upgrade again.`,
  );
}

/** Returns the id of systemd's next start. */
async function killSupervisor(units: Units): Promise<string> {
  const [file, former, pid] = [dropInOf(units.service), units.invocation, units.mainPid];
  if (pid === null) throw serviceError(`${units.service} has just ended: see journalctl -u ${units.service}`);
  // The file must not stay, so an interruption waits for this moment.
  let interruption: NodeJS.Signals | undefined;
  const postpone = (signal: NodeJS.Signals): void => {
    interruption = signal;
  };
  for (const signal of endSignals) process.on(signal, postpone);
  try {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, dropIn);
    reloadUnits();
    process.kill(pid, 'SIGKILL');
    for (const endMs = performance.now() + restartMs; performance.now() < endMs; await sleep(pollMs)) {
      const { invocation } = units;
      if (invocation !== former && invocation !== '') return invocation;
    }
    throw serviceError(`systemd has not started a new supervisor: run systemctl start ${units.service}`);
  } finally {
    rmSync(file, { force: true });
    reloadUnits();
    // A signal that has come during a synchronous step is handled only now.
    await sleep(0);
    for (const signal of endSignals) process.off(signal, postpone);
    if (interruption !== undefined) process.kill(process.pid, interruption);
  }
}
