/** Finds out whether a process still lives, and signals it. */

import { execFile, spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { attempt } from '@limpet/core';
import { platform } from './platform.ts';
import { allPids, isDead, parseProcStat, readProcStat } from './proc.ts';
import { readOrNull } from './resources.ts';

/** The start time of a living process; null when there is none under that pid. */
export function startTimeOf(pid: number): string | null {
  if (!platform.hasProc) return askStartTime(pid);
  const stat = readProcStat(pid);
  return stat === null || isDead(stat) ? null : stat.startTime;
}

const psMsMax = 2_000;

/** Asks `ps`. The result is in milliseconds since the epoch, rounded down to a second. */
function askStartTime(pid: number): string | null {
  if (!sendSignal(pid, 0)) return null;
  const { stdout } = spawnSync('/bin/ps', ['-o', 'state=', '-o', 'lstart=', '-p', String(pid)], {
    // The user's language and time zone must not change the answer.
    env: { LC_ALL: 'C', TZ: 'UTC' },
    encoding: 'latin1',
  });
  const [state = '', ...date] = (stdout ?? '').trim().split(/\s+/);
  const startedAt = Date.parse(`${date.join(' ')} UTC`);
  return date.length === 0 || state.startsWith('Z') || Number.isNaN(startedAt) ? null : String(startedAt);
}

/** Whether a signal or a tracer has stopped the process. Asks `ps` where there is no /proc; false when neither can tell. */
export async function isStopped(pid: number): Promise<boolean> {
  const isStoppedState = (state = ''): boolean => /^t/i.test(state.trim());
  if (platform.hasProc) return isStoppedState(readProcStat(pid)?.state);
  return new Promise<string>((resolve) => {
    execFile('ps', ['-o', 'state=', '-p', String(pid)], { timeout: psMsMax }, (_, state) => resolve(state));
  }).then(isStoppedState, () => false);
}

/** A thread that waits for a slow disk stops only afterwards, and is not waited for longer. */
const pauseWaitMsMax = 200;
const sleeper = new Int32Array(new SharedArrayBuffer(4));

/** Calls `act` while no thread runs in the process groups of these leaders. A group whose leader was stopped before stays stopped. */
export function whilePaused(leaders: readonly number[], act: () => void): void {
  const isHalted = (path: string): boolean => /^[TtZXx]/.test(parseProcStat(readOrNull(path) ?? '')?.state ?? 'X');
  const running = leaders.filter((pid) => !/^t/i.test(readProcStat(pid)?.state ?? ''));
  const members =
    running.length === 0 ? [] : allPids().filter((pid) => running.includes(readProcStat(pid)?.group ?? 0));
  const haveHalted = (): boolean =>
    members.every((pid) =>
      attempt(() => readdirSync(`/proc/${pid}/task`), []).every((thread) =>
        isHalted(`/proc/${pid}/task/${thread}/stat`),
      ),
    );
  for (const pid of running) sendSignal(-pid, 'SIGSTOP');
  try {
    const until = performance.now() + pauseWaitMsMax;
    // The signal takes effect when the kernel next runs a thread. Without /proc, only the first wait allows for that.
    do Atomics.wait(sleeper, 0, 0, 1);
    while (!haveHalted() && performance.now() < until);
    act();
  } finally {
    for (const pid of running) sendSignal(-pid, 'SIGCONT');
  }
}

/** Whether the supervisor that wrote `cluster.json` still lives. */
export const isSupervised = (file: {
  readonly pid: number;
  readonly startTime: string | null;
  readonly boot: string | null;
}): boolean => file.boot === bootId() && isAlive(file.pid, file.startTime);

/** Whether that very process still lives. Without a start time, any process with that pid counts, so do not signal it then. */
export const isAlive = (pid: number, startTime: string | null): boolean =>
  startTime === null ? sendSignal(pid, 0) : startTimeOf(pid) === startTime;

/** Returns false if the process has ended, or is another user's. The signal 0 only asks that. */
export const sendSignal = (pid: number, signal: NodeJS.Signals | 0): boolean =>
  attempt(() => process.kill(pid, signal), false);

/** The kernel's id of this boot of the machine, or null if it has none. Pids and start times are unique only within one boot. */
export const bootId = (): string | null => readOrNull('/proc/sys/kernel/random/boot_id')?.trim() || null;
