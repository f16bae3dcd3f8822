/** The reader of /proc (proc(5)). Where there is none, it finds nothing. */

import { readdirSync, readlinkSync } from 'node:fs';
import { attempt } from '@limpet/core';
import { readOrNull } from './resources.ts';

/** The fields of /proc/<pid>/stat that are used. */
export interface ProcStat {
  readonly state: string;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  readonly flags: number;
  readonly cpuMs: number;
  /** Of the children that it has waited for. */
  readonly childrenCpuMs: number;
  readonly threads: number;
  /** Clock ticks since boot at which the process began: with the pid it names one process for ever. */
  readonly startTime: string;
  /** Wait status: low seven bits the signal, next byte the exit code. Null where the kernel does not show it. */
  readonly exitStatus: number | null;
}

/** USER_HZ is 100 on every architecture that Node runs on. */
const tickMs = 10;
/** PF_EXITING: the kernel has begun to take the process apart; no instruction of it will run again. */
const exitingFlag = 0x4;

/**
 * Reads the line of /proc/<pid>/stat, or null when it is malformed. The command name may hold spaces, parentheses and line ends (a process
 * can rename itself), so the fields are counted from the last closing parenthesis, which ends field 2.
 */
export function parseProcStat(text: string): ProcStat | null {
  const end = text.lastIndexOf(')');
  const fields = text.slice(end + 2).split(' ');
  const field = (number: number): number => Number(fields[number - 3]);
  const [state] = fields;
  if (end < 0 || state?.length !== 1 || !Number.isInteger(field(22))) return null;
  return {
    state,
    parent: field(4),
    group: field(5),
    session: field(6),
    flags: field(9),
    cpuMs: (field(14) + field(15)) * tickMs,
    childrenCpuMs: (field(16) + field(17)) * tickMs,
    threads: field(20),
    startTime: String(field(22)),
    exitStatus: Number.isInteger(field(52)) ? field(52) : null,
  };
}

/** Null when there is no process under that pid. */
export const readProcStat = (pid: number): ProcStat | null => parseProcStat(readOrNull(`/proc/${pid}/stat`) ?? '');

/** The main thread has ended for good, so the exit status is final. */
export const isGone = ({ state }: ProcStat): boolean => /[ZX]/i.test(state);

/** The main thread is a zombie, gone, or exiting. */
export const isDead = (stat: ProcStat): boolean => isGone(stat) || (stat.flags & exitingFlag) !== 0;

/** The words of a process's command line, or the `NAME=value` entries that it was started with. Empty if this user may not read them. */
export const readProcList = (pid: number, file: 'cmdline' | 'environ'): readonly string[] =>
  (readOrNull(`/proc/${pid}/${file}`)?.match(/[^\0]*\0|[^\0]+/g) ?? []).map((entry) => entry.replace('\0', ''));

export const readProcVariable = (pid: number, name: string): string | undefined =>
  readProcList(pid, 'environ')
    .find((entry) => entry.startsWith(`${name}=`))
    ?.slice(name.length + 1);

/** Where a link such as `cwd`, `exe` or `fd/1` leads. Empty if this user may not read it. */
export const readProcLink = (pid: number, link: string): string =>
  attempt(() => readlinkSync(`/proc/${pid}/${link}`), '');

export const allPids = (): readonly number[] =>
  attempt(() => readdirSync('/proc'), [])
    .map(Number)
    .filter(Number.isInteger);
