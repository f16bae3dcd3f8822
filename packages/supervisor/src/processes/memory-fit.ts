import { totalmem } from 'node:os';
import { readText } from '../base/files.ts';

/** The memory that a process shares with no other. RSS would count Node's own code once for each process. 0 without /proc. */
const privateBytesOf = (pid: number): number =>
  1024 * Number(/^RssAnon:\s*(\d+) kB/m.exec(readText(`/proc/${pid}/status`))?.[1] ?? 0);

export interface MemoryNeed {
  readonly nodes: number;
  readonly workerBytes: number;
  /** Of the supervisor and the balancers together. */
  readonly ownBytes: number;
  readonly limitBytes: number;
}

/** Null if the nodes fit. */
export function explainMisfit({ nodes, workerBytes, ownBytes, limitBytes }: MemoryNeed): string | null {
  const neededBytes = nodes * workerBytes + ownBytes;
  if (nodes < 2 || workerBytes === 0 || neededBytes <= limitBytes) return null;
  const mib = (bytes: number): string => `${Math.round(bytes / 1024 ** 2)} MiB`;
  const fitting = Math.max(1, Math.floor((limitBytes - ownBytes) / workerBytes));
  return `${nodes} nodes will not fit into the memory limit of ${mib(limitBytes)}: a worker takes ${mib(workerBytes)} at its start, so the cluster needs ${mib(neededBytes)}. Start with --nodes ${fitting} at most, or raise the limit`;
}

/** Compares a ready worker with the limit of the container or service. A balancer is about as large as the supervisor. */
export function findMemoryMisfit(workerPid: number, nodes: number, balancers: number): string | null {
  const limitBytes = process.constrainedMemory();
  // Without a limit, the value is 0 or huge.
  if (!(limitBytes > 0 && limitBytes < totalmem())) return null;
  const ownBytes = (1 + balancers) * privateBytesOf(process.pid);
  return explainMisfit({ nodes, workerBytes: privateBytesOf(workerPid), ownBytes, limitBytes });
}
