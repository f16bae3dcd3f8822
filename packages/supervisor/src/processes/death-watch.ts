import { closeSync, openSync, readFileSync, readSync, rmSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { attempt, type Death, parseRequestId, type RequestId } from '@limpet/core';
import { isDead, isGone, type Pace, type ProcStat, parseProcStat, processPace } from '@limpet/system';

/**
 * How often children are polled, in the turns that the supervisor has anyway. Usually a closed link or the exit event shows a death first;
 * both come only when the kernel has freed the process's memory, which takes long for a large heap.
 */
const pollMs = 50;
/** The interval if some processes are not children: their exit status is visible only briefly. One poll costs about 8 µs. */
const pollOthersMs = 5;
/** The same above `manyProcesses`, so that watching stays below one per cent of a core. */
const pollManyMs = 20;
const manyProcesses = 16;
/** How long to wait for a dead process's exit status before reporting it as unknown. */
const statusWaitMs = 50;

/**
 * Proves deaths by a descriptor of /proc/<pid>/stat opened at the start and kept. It is bound to that process, so a reused pid cannot
 * deceive it, and it shows a death within one poll at any size of the heap, where the exit event waits until the memory has been freed.
 */
export class DeathWatch {
  readonly #watches = new Set<ProcessWatch>();
  #stopPolls: (() => void) | null = null;
  #everyMs = 0;
  readonly #pace: Pace;

  /** While `pace` is idle, only a hint or an exit event shows a death soon. */
  constructor(pace: Pace = processPace) {
    this.#pace = pace;
  }

  /** Watches a child, which must not have been reaped yet. */
  watch(pid: number, isChild = true): ProcessWatch {
    const watch = new ProcessWatch(pid, isChild, () => {
      this.#watches.delete(watch);
      this.#schedule();
    });
    this.#watches.add(watch);
    this.#schedule();
    return watch;
  }

  /** Watches a process that is not a child of this one; null if no process of that start time is there. */
  inherit(pid: number, startTime: string | null): ProcessWatch | null {
    const watch = this.watch(pid, false);
    // Compared once: the descriptor stays with the process it was opened for.
    if (watch.startTime !== null && (startTime === null || watch.startTime === startTime)) return watch;
    watch.close();
    return null;
  }

  close(): void {
    for (const watch of this.#watches) watch.close();
  }

  #schedule(): void {
    const othersMs = this.#watches.size > manyProcesses ? pollManyMs : pollOthersMs;
    const hasOthers = [...this.#watches].some(({ isChild }) => !isChild);
    const everyMs = this.#watches.size === 0 ? 0 : hasOthers ? othersMs : pollMs;
    if (everyMs === this.#everyMs) return;
    this.#everyMs = everyMs;
    this.#stopPolls?.();
    this.#stopPolls = everyMs === 0 ? null : this.#pace.every(everyMs, () => this.#checkAll());
  }

  #checkAll(): void {
    for (const watch of [...this.#watches]) watch.check();
  }
}

const buffer = Buffer.alloc(4096);

export class ProcessWatch {
  /** Called once, in the turn that proves the death. */
  onDeath: (status: ExitStatus) => void = () => {};
  dead = false;
  /** Field 22 of its stat line; null where there is no /proc. */
  readonly startTime: string | null;
  /** Only a child process has an exit event. */
  readonly isChild: boolean;
  readonly #fd: number | null;
  readonly #onClose: () => void;
  #exitingSince: number | null = null;

  constructor(pid: number, isChild: boolean, onClose: () => void) {
    this.isChild = isChild;
    this.#onClose = onClose;
    this.#fd = attempt(() => openSync(`/proc/${pid}/stat`, 'r'), null);
    this.startTime = this.#fd === null ? null : (readStat(this.#fd)?.startTime ?? null);
  }

  /** Polls now, after a hint such as a closed link or a balancer's report. */
  check(): void {
    if (this.dead || this.#fd === null) return;
    const status = this.#statusOf(readStat(this.#fd));
    if (status !== null) this.#end(status);
  }

  /** Call at its exit event. Where there is no /proc this is the proof. */
  exited(code: number | null, signal: string | null): void {
    if (!this.dead) this.#end(exitOfEvent(code, signal));
  }

  close(): void {
    this.dead = true;
    if (this.#fd !== null) closeSync(this.#fd);
    this.#onClose();
  }

  /** Null while the process lives, or its exit status is not available yet. */
  #statusOf(stat: ProcStat | null): ExitStatus | null {
    if (stat !== null && !isDead(stat)) return null;
    const status = stat?.exitStatus ?? null;
    if (stat !== null && status !== null && (status !== 0 || isGone(stat))) return exitOfWaitStatus(status);
    if (stat === null && !this.isChild) return { kind: 'unknown' };
    // Reaped: its exit event is on its way. Status 0 of a process that is still exiting may mean "not filled in yet": a
    // SIGKILL must not pass for an exit 0.
    this.#exitingSince ??= performance.now();
    return performance.now() - this.#exitingSince >= statusWaitMs ? { kind: 'unknown' } : null;
  }

  #end(status: ExitStatus): void {
    this.close();
    this.onDeath(status);
  }
}

/** Null when the process is gone and reaped (ESRCH). */
const readStat = (fd: number): ProcStat | null =>
  attempt(() => parseProcStat(buffer.toString('latin1', 0, readSync(fd, buffer, 0, buffer.length, 0))), null);

export type ExitStatus =
  | { readonly kind: 'signal'; readonly signal: string }
  | { readonly kind: 'exit'; readonly code: number }
  | { readonly kind: 'unknown' };

const signalNames = new Map(Object.entries(constants.signals).map(([name, number]) => [number, name]));
// SIGIOT is SIGABRT under its older name; people know the newer one.
signalNames.set(constants.signals.SIGABRT, 'SIGABRT');

/** Signals that mean a crash rather than a kill from outside. */
const crashes = new Set(['SIGABRT', 'SIGSEGV', 'SIGTRAP', 'SIGILL', 'SIGBUS', 'SIGFPE', 'SIGSYS']);

/** Decodes a wait status (wait(2)). */
export function exitOfWaitStatus(status: number): ExitStatus {
  const signal = status & 0x7f;
  if (signal === 0) return { kind: 'exit', code: (status >> 8) & 0xff };
  return { kind: 'signal', signal: signalNames.get(signal) ?? `signal ${signal}` };
}

/** Decodes an exit event of node:child_process. */
export function exitOfEvent(code: number | null, signal: string | null): ExitStatus {
  if (signal !== null) return { kind: 'signal', signal };
  return code === null ? { kind: 'unknown' } : { kind: 'exit', code };
}

export const isCrash = (status: ExitStatus): boolean => status.kind === 'signal' && crashes.has(status.signal);

/** How programs end on request: with 0, by raising the signal again (Nest, signal-exit), or with 128 plus its number (Next). */
export function isRequestedExit(status: ExitStatus): boolean {
  if (status.kind === 'signal') return status.signal === 'SIGTERM' || status.signal === 'SIGINT';
  const { SIGTERM, SIGINT } = constants.signals;
  return status.kind === 'exit' && [0, 128 + SIGTERM, 128 + SIGINT].includes(status.code);
}

/** The line that V8 writes before it aborts a process whose heap is full. */
const outOfMemoryPattern = /^FATAL ERROR: .*(?:out of memory|heap limit)/i;

export const isOutOfMemory = (line: string): boolean => outOfMemoryPattern.test(line);

/** `SIGKILL`, `exit 1`: for people. */
export function formatExit(status: ExitStatus): string {
  if (status.kind === 'signal') return status.signal;
  return status.kind === 'exit' ? `exit ${status.code}` : 'unknown';
}

/**
 * Whether the process was killed or ended by itself. After a signal from the supervisor (`sentSignal`), even a clean exit counts as killed.
 */
export function classifyCause(status: ExitStatus, sentSignal: boolean): Death['cause'] {
  if (sentSignal) return 'killed';
  if (status.kind === 'unknown') return 'unknown';
  return status.kind === 'signal' && !isCrash(status) ? 'killed' : 'self';
}

/** Written by a worker that crashes or exits by itself. It lists the requests that may be the cause. */
export interface CrashReport {
  readonly running: readonly RequestId[];
  /** The one of them whose code ended the worker. */
  readonly thrower?: RequestId;
  readonly error: string | null;
  /** With `--as-is`: the signal that has ended the command. */
  readonly signal?: string;
}

const runningMax = 10_000;
const errorCharactersMax = 500;

/** Reads and deletes the crash report of the process at `address` (`n2.3`); null if there is none. */
export function consumeCrashReport(sockets: string, address: string): CrashReport | null {
  const path = join(sockets, `${address}.death`);
  try {
    const content: unknown = JSON.parse(readFileSync(path, 'utf8'));
    rmSync(path, { force: true });
    return parseCrashReport(content);
  } catch {
    return null;
  }
}

function parseCrashReport(content: unknown): CrashReport | null {
  if (typeof content !== 'object' || content === null) return null;
  const { running, thrower, error, signal } = content as { readonly [field: string]: unknown };
  if (!Array.isArray(running)) return null;
  const ids = running.slice(0, runningMax).map((id) => (typeof id === 'string' ? parseRequestId(id) : null));
  const named = ids.find((id) => id === thrower);
  return {
    running: ids.filter((id) => id !== null),
    ...(named && { thrower: named }),
    error: typeof error === 'string' ? error.slice(0, errorCharactersMax) : null,
    ...(typeof signal === 'string' && signal in constants.signals && { signal }),
  };
}
