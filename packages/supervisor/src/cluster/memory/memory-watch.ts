import { formatSize } from '@limpet/config';
import { messageOf } from '@limpet/core';
import type { JobStatus } from '../../base/api-types.ts';
import { assertEnvIsReadable } from '../../settings/env-guard.ts';
import type { ClusterWith } from '../context.ts';
import { renewNode } from '../operations.ts';
import { collectReports, type ReportContext } from '../reports.ts';
import { describeCluster, type Status, type StatusContext } from '../status.ts';
import { reportOperation } from '../view-change.ts';
import { formatMib, MemoryLimit, type MemorySample } from './memory-limit.ts';

type MemoryWatchContext = ReportContext & StatusContext & ClusterWith<'operations' | 'stop'>;

const sampleMs = 1_000;
/** Before this, a job may be no more than its shell. */
const jobLoadMs = 2_000;
/** See `MemorySample.mayBeStarting`. */
const jobStartMs = 20_000;

/** Carries out `--max-memory`, and returns the function that ends this. A new limit begins without a history. */
export function watchMemory(cluster: MemoryWatchContext): () => void {
  let timer: NodeJS.Timeout | undefined;
  const stop = cluster.environment.pace.every(sampleMs, () => {
    const { maxMemory } = cluster.options;
    if (maxMemory === (cluster.memoryLimit?.maxBytes ?? 0)) return;
    clearInterval(timer);
    const limit = maxMemory === 0 ? null : new MemoryLimit(maxMemory);
    cluster.memoryLimit = limit;
    // The turns of a quiet cluster are too rare for a leak.
    if (limit !== null) timer = setInterval(() => void checkMemory(targetOf(cluster), limit), sampleMs);
  });
  return () => {
    stop();
    clearInterval(timer);
  };
}

/** What `checkMemory` needs of a cluster. */
export interface MemoryTarget {
  status(): Status;
  /** Resolves when the figures of the nodes are current. */
  refresh(): Promise<void>;
  mayRestartJob(): boolean;
  restart(id: string, isJob: boolean, message: string): void;
  warn(message: string): void;
}

const targetOf = (cluster: MemoryWatchContext): MemoryTarget => ({
  status: () => describeCluster(cluster, 'text'),
  refresh: () => collectReports(cluster),
  mayRestartJob: () => cluster.jobs.mayStart,
  restart(id, isJob, message) {
    if (cluster.phase !== 'ready' || cluster.stop.hasBegun) return;
    assertEnvIsReadable(cluster.options, cluster.desired.main);
    reportOperation(cluster, null, 'memory', message);
    if (isJob) cluster.jobs.command({ kind: 'restart', name: id });
    else renewNode(cluster, id);
  },
  warn: cluster.warn,
});

/** Takes one sample, and restarts a node or a job if that is due. */
export async function checkMemory(target: MemoryTarget, limit: MemoryLimit): Promise<void> {
  let status = target.status();
  // A quiet cluster reports seldom, and one report must not count as several samples.
  if (status.nodes.some((node) => limit.mayAct(node))) {
    await target.refresh();
    status = target.status();
  }
  const nodes = status.nodes.filter(({ health, mode, leaving }) => health === 'alive' && mode === 'ready' && !leaving);
  const jobs = (status.jobs ?? []).flatMap(sampleJob);
  const isJob = (name: string): boolean => jobs.some(({ id }) => id === name);
  const step = limit.step([...nodes, ...jobs], (id) => (isJob(id) ? target.mayRestartJob() : mayRestartNode(status)));
  if (step === null) return;
  if (step.kind === 'spare') return target.warn(step.warning);
  const { id, bytes } = step;
  const what = `${id} uses ${formatMib(bytes)}, more than --max-memory ${formatSize(limit.maxBytes)}`;
  try {
    target.restart(id, isJob(id), `${what}: it is ${isJob(id) ? '' : 'drained and '}restarted`);
  } catch (error) {
    target.warn(`${id} was not restarted: ${messageOf(error)}`);
  }
}

/** A scheduled run is left alone, because nothing would finish its work. */
function sampleJob({ id, schedule, state, pid, uptimeMs, memoryBytes }: JobStatus): readonly MemorySample[] {
  if (schedule !== null || state !== 'running' || pid === null || uptimeMs === null || uptimeMs < jobLoadMs) return [];
  const mayBeStarting = uptimeMs < jobStartMs;
  return [{ id, incarnation: pid, memoryBytes, startMemoryBytes: mayBeStarting ? memoryBytes : 0, mayBeStarting }];
}

/** The view is settled, no restart is under way, and either another node serves or none is about to start or end. */
export const mayRestartNode = ({ settled, restarts, nodes }: Status): boolean =>
  settled &&
  restarts.length === 0 &&
  (nodes.filter(({ health, mode }) => mode === 'ready' && health === 'alive').length > 1 ||
    nodes.every(
      ({ health, mode, givenUp }) =>
        (mode === 'ready' && health === 'alive') || (health === 'dead' && (mode === 'drain' || givenUp)),
    ));
