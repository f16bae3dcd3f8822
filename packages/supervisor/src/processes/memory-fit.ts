import { totalmem } from 'node:os';
import { memoryLimitOf } from '@limpet/system';
import { readText } from '../base/files.ts';

/** The memory that a process shares with no other. RSS would count Node's own code once for each process. 0 without /proc. */
const privateBytesOf = (pid: number): number =>
  1024 * Number(/^RssAnon:\s*(\d+) kB/m.exec(readText(`/proc/${pid}/status`))?.[1] ?? 0);

export interface MemoryNeed {
  readonly nodes: number;
  readonly workerBytes: number;
  /** Of the supervisor and the balancers together. */
  readonly ownBytes: number;
  /** The hard limit of the container or service, or Infinity. */
  readonly limitBytes: number;
  readonly machineBytes: number;
}

/** Null if the nodes fit. */
export function explainMisfit({ nodes, workerBytes, ownBytes, limitBytes, machineBytes }: MemoryNeed): string | null {
  const neededBytes = nodes * workerBytes + ownBytes;
  const roomBytes = Math.min(limitBytes, machineBytes);
  if (nodes < 2 || workerBytes === 0 || neededBytes <= roomBytes) return null;
  const mib = (bytes: number): string => `${Math.round(bytes / 1024 ** 2)} MiB`;
  const fitting = Math.max(1, Math.floor((roomBytes - ownBytes) / workerBytes));
  const [room, remedy] =
    limitBytes < machineBytes ? ['the memory limit', 'raise the limit'] : ["this machine's memory", 'add memory'];
  return `${nodes} nodes will not fit into ${room} of ${mib(roomBytes)}: a worker uses ${mib(workerBytes)} at startup, so the cluster needs ${mib(neededBytes)}. Start with --nodes ${fitting} at most, or ${remedy}`;
}

/** Compares a ready worker with the memory that the cluster may have. A balancer is about as large as the supervisor. */
export function findMemoryMisfit(workerPid: number, nodes: number, balancers: number): string | null {
  const ownBytes = (1 + balancers) * privateBytesOf(process.pid);
  const workerBytes = privateBytesOf(workerPid);
  return explainMisfit({ nodes, workerBytes, ownBytes, limitBytes: memoryLimitOf(), machineBytes: totalmem() });
}
