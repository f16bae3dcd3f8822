import { spawnSync } from 'node:child_process';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { allPids, isGone, type ProcStat, readProcStat, readProcVariable } from './proc.ts';

export interface ScannedProcess extends ProcStat {
  readonly pid: number;
  /** Tells it from a later process with its pid. */
  readonly key: string;
}

/** One look at the machine's processes, which many groups can share. It reads each fact once, when a group first needs it. */
export class ProcessScan {
  #pids: readonly number[] | undefined;
  #psRows: readonly (readonly string[])[] | undefined;
  readonly #processes = new Map<number, ScannedProcess | null>();
  readonly #variables = new Map<string, Map<number, string | undefined>>();

  /** Without the process that asks. */
  get pids(): readonly number[] {
    this.#pids ??= allPids().filter((pid) => pid !== process.pid);
    return this.#pids;
  }

  /** Null if the process has ended. */
  processOf(pid: number): ScannedProcess | null {
    return this.#processes.getOrInsertComputed(pid, readLiving);
  }

  variableOf(pid: number, name: string): string | undefined {
    const values = this.#variables.getOrInsertComputed(name, () => new Map());
    return values.getOrInsertComputed(pid, () => readProcVariable(pid, name));
  }

  /** For systems without /proc: the pid, parent, group, state, KiB of memory, CPU time and command words of each process. */
  get psRows(): readonly (readonly string[])[] {
    this.#psRows ??= askPs();
    return this.#psRows;
  }
}

function readLiving(pid: number): ScannedProcess | null {
  const stat = readProcStat(pid);
  // The first thread is a zombie while the others still hold the process's files and ports.
  return stat === null || (isGone(stat) && stat.threads <= 1)
    ? null
    : { ...stat, pid, key: `${pid} ${stat.startTime}` };
}

function askPs(): readonly (readonly string[])[] {
  const columns = ['pid', 'ppid', 'pgid', 'state', 'rss', 'time', 'command'].flatMap((name) => ['-o', `${name}=`]);
  const ps = spawnSync('/bin/ps', ['-A', ...columns], { env: { LC_ALL: 'C' }, encoding: 'latin1' });
  const rows = (ps.stdout ?? '').split('\n').map((line) => line.trim().split(/\s+/));
  return rows.filter(([pid]) => Number(pid) !== process.pid && Number(pid) !== ps.pid);
}

let shared: ProcessScan | null = null;
let next: Promise<ProcessScan> | null = null;

/** All groups that `act` reads share one scan. That scan may lack the processes which start meanwhile. */
export function withOneScan<T>(act: () => T): T {
  const outer = shared;
  shared ??= new ProcessScan();
  try {
    return act();
  } finally {
    shared = outer;
  }
}

export const currentScan = (): ProcessScan => shared ?? new ProcessScan();

/** A scan that begins after this call. All callers in one turn of the event loop share it. */
export function nextScan(): Promise<ProcessScan> {
  next ??= nextTurn().then(() => {
    next = null;
    return new ProcessScan();
  });
  return next;
}
