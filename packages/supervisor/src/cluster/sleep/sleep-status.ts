import { hasSessionLog } from '@limpet/config';
import type { ClusterWith } from '../context.ts';

/** The part of the status about `--sleep-after`. */
export interface SleepStatus {
  readonly afterMs: number;
  /** Why the site stays awake even without requests, or null. */
  readonly obstacle: string | null;
  readonly isFallingAsleep: boolean;
  /** Whether falling asleep ends the sessions. Null if Limpet cannot tell where the app keeps them. */
  readonly endsSessions: boolean | null;
}

export type SleepFacts = ClusterWith<'jobs' | 'test' | 'upgrade' | 'reloading' | 'stop' | 'appSessions'>;

/** Null if the cluster never sleeps. Without a socket from systemd nothing could wake it, as in the cluster of a test. */
export const sleepAfterOf = ({ options }: Pick<SleepFacts, 'options'>): number | null =>
  options.passedSockets ? options.sleepAfterMs : null;

/** What a stop would interrupt or end. */
export function findSleepObstacle(cluster: SleepFacts): string | null {
  const { options, upgrade } = cluster;
  const { rollout, restarts, versions } = cluster.desired.now;
  if (options.job.length > 0 || cluster.jobs.describe('open').length > 0) return 'it has jobs';
  if (cluster.test !== null) return 'a new version is being tested';
  if (rollout !== null) return 'a deploy or a rollback is under way';
  if (versions.slice(1).some(({ kept }) => kept === undefined)) return 'a canary runs';
  if (versions.length > 1) return 'an old version is kept for open pages';
  if (restarts.length > 0 || cluster.reloading !== null) return 'a restart or a reload is under way';
  if (upgrade !== null && upgrade.step !== 'done' && upgrade.failure === undefined) return 'an upgrade is under way';
  return null;
}

function endsSessions({ options, appSessions }: SleepFacts): boolean | null {
  if (options.app === null) return false;
  const keptIn = appSessions.current?.keptIn ?? 'unknown';
  if (keptIn === 'unknown') return null;
  return keptIn === 'memory' || (keptIn === 'limpet' && hasSessionLog(options) && !options.keepSessions);
}

export function describeSleep(cluster: SleepFacts): SleepStatus | null {
  const afterMs = sleepAfterOf(cluster);
  if (afterMs === null) return null;
  return {
    afterMs,
    obstacle: findSleepObstacle(cluster),
    isFallingAsleep: cluster.stop.isSleep,
    endsSessions: endsSessions(cluster),
  };
}
