import { failureTime, messageOf } from '@limpet/core';
import { hasSleepLock, takeSleepLock } from '@limpet/system';
import { findRefusedFile } from '../reattachment/upgrade.ts';
import { type StopContext, stopCluster } from '../stop.ts';
import { findSleepObstacle, type SleepFacts, sleepAfterOf } from './sleep-status.ts';

/*
 * `--sleep-after`. Falling asleep is an ordinary stop, but it begins only when no balancer has a connection or can accept one. So it has
 * nothing to cut, and new clients wait in systemd's socket.
 */

type SleepContext = StopContext & SleepFacts;

/** How often a site that has had no request for long enough checks whether it is still held up. */
const againMs = 5_000;
const replyMs = failureTime(2_000);

/** Stops the cluster when it has had no request for `--sleep-after`. Call it when the cluster serves. */
export function watchIdleness(cluster: SleepContext): void {
  const afterMs = sleepAfterOf(cluster);
  if (afterMs === null) return;
  const check = async (): Promise<void> => {
    const leftMs = await tryToSleep(cluster, afterMs).catch((error: unknown) => {
      cluster.warn(`the site cannot fall asleep: ${messageOf(error)}`);
      return afterMs;
    });
    if (!cluster.stop.hasBegun) setTimeout(check, leftMs || Math.min(afterMs, againMs)).unref();
  };
  setTimeout(check, afterMs).unref();
}

const mustStay = (cluster: SleepContext): boolean =>
  cluster.stop.hasBegun || findSleepObstacle(cluster) !== null || hasSleepLock('awake', cluster.run.path);

/** Resolves with the time that the site still has to go without a request. */
async function tryToSleep(cluster: SleepContext, afterMs: number): Promise<number> {
  if (mustStay(cluster)) return 0;
  const reports = await askBalancers(cluster);
  const leftMs = Math.max(0, ...reports.map((report) => afterMs - (report?.ms ?? afterMs)));
  if (leftMs > 0 || !reports.every((report) => report?.connections === 0)) return leftMs;
  // The next start would load the code that a test or a rollback has refused.
  if ((await findRefusedFile(cluster)) !== null) return afterMs;

  using cleanup = new DisposableStack();
  cleanup.use(takeSleepLock('falling-asleep', cluster.run.path));
  if (mustStay(cluster)) return 0;
  const closed = await cluster.balancers.whileEnding(async () => {
    const last = await askBalancers(cluster, afterMs);
    return last.every((report) => report?.isEnding) && !mustStay(cluster);
  });
  if (!closed || cluster.stop.hasBegun) return 0;
  // The lock ends with this process.
  cleanup.move();
  void stopCluster(cluster, 'sleep');
  return 0;
}

/** A balancer that does not reply may have requests. With `endsAfterMs`, each one ends if it has been idle for that long. */
function askBalancers({ balancers, control }: SleepContext, endsAfterMs?: number) {
  const request = { kind: 'probe', asksIdleness: true, ...(endsAfterMs !== undefined && { endsAfterMs }) } as const;
  return Promise.all(
    balancers.slots.map(async ({ name, incarnation }) => {
      const peer = control.of('balancer', name).find((one) => one.incarnation === incarnation);
      const idleness =
        peer && !balancers.isReplacing ? (await control.ask(peer, request, replyMs))?.idleness : undefined;
      if (idleness?.isEnding) await balancers.find(name, incarnation)?.running?.ended;
      return idleness;
    }),
  );
}
