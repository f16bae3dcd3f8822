import { readFileSync } from 'node:fs';
import { availableParallelism, cpus, loadavg, release } from 'node:os';
import { attempt } from '@limpet/core';
import { readProcStat } from '@limpet/system';
import { type ProcessRole, type RunningProcess, roles } from './setup.ts';

export interface Machine {
  readonly text: string;
  readonly processors: number;
  /** One-minute load average before the run. */
  readonly loadBefore: number;
}

export const describeMachine = (): Machine => ({
  text: `${cpus()[0]?.model ?? process.arch}, ${availableParallelism()} processors, ${process.platform} ${release()}, Node ${process.versions.node}`,
  processors: availableParallelism(),
  loadBefore: loadavg()[0] ?? 0,
});

/** Milliseconds of processor time so far, and bytes of memory, of all processes of a role. */
interface RoleUsage {
  readonly cpuMs: number;
  readonly memoryBytes: number;
}

export type UsageByRole = Readonly<Record<ProcessRole, RoleUsage>>;

/** Returns null on systems without /proc. */
export function readUsage(processes: readonly RunningProcess[]): UsageByRole | null {
  try {
    const sum = (role: ProcessRole): RoleUsage =>
      processes
        .filter((one) => one.role === role)
        .map(({ pid }) => useOf(pid))
        .reduce((a, b) => ({ cpuMs: a.cpuMs + b.cpuMs, memoryBytes: a.memoryBytes + b.memoryBytes }), nothing);
    return Object.fromEntries(roles.map((role) => [role, sum(role)])) as UsageByRole;
  } catch {
    return null;
  }
}

const nothing: RoleUsage = { cpuMs: 0, memoryBytes: 0 };

function useOf(pid: number): RoleUsage {
  return { cpuMs: readProcStat(pid)?.cpuMs ?? 0, memoryBytes: memoryOf(pid) };
}

/** PSS divides shared pages among their processes, so Node's own code is not counted once per node. */
function memoryOf(pid: number): number {
  const kilobytes = /^Pss:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1'))?.[1];
  return Number(kilobytes ?? 0) * 1024;
}

/** Returns no children on systems without /proc, where usage is not measured either. */
export function childrenOf(pid: number): readonly number[] {
  const text = attempt(() => readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1'), '');
  return text.trim().split(' ').filter(Boolean).map(Number);
}
