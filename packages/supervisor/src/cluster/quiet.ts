import { watch } from 'node:fs';
import { join } from 'node:path';
import { platform } from '@limpet/system';
import type { ControlMessage } from '../base/control-server.ts';
import { namesIn } from '../base/files.ts';
import { isPlacementPublished } from '../rules/operations/members.ts';
import type { NodeSlot } from '../rules/operations/nodes.ts';
import { watchNames } from '../run-directory/folder-watch.ts';
import type { ClusterBasics, ClusterWith } from './context.ts';
import { checkAwaited, collectReports, type ReportContext } from './reports.ts';

export type QuietContext = ReportContext & ClusterWith<'sessionLog'>;

/** Longer than the intervals of all reports, so that the figures are complete when the cluster becomes quiet. */
const quietAfterMs = 2_500;
/** The files are watched from then on. So each process checks them once more after the watch has begun, and no change is missed. */
const watchAfterMs = 1_000;
const checkMs = 250;
/** The cluster wakes when the events have paused this long: a recursive deletion fails if files are restored in the middle of it. */
const eventPauseMs = 50;

type Watcher = { close(): void };

/**
 * Declares the cluster quiet when its processes have done no more than serve some requests for a while, and wakes all of them when one has
 * more to do. A quiet cluster does not poll: a death shows by the exit event or the closed link, a hang by a request that waits, and a file
 * by the events of its folder. Returns the function that ends this.
 */
export function watchQuietness(cluster: QuietContext): () => void {
  const { pace } = cluster.environment;
  let activeAtMs = performance.now();
  let watchers: Watcher[] = [];
  const unwatch = (): void => {
    for (const watcher of watchers.splice(0)) watcher.close();
  };
  pace.onChange((isQuiet) => {
    cluster.control.broadcast({ kind: 'idle', isIdle: isQuiet });
    if (!isQuiet) cluster.health.resume();
  });
  const stop = pace.every(checkMs, () => {
    if (isBusy(cluster)) pace.markActive();
    if (pace.consumeActivity()) activeAtMs = performance.now();
    const quietMs = performance.now() - activeAtMs;
    if (quietMs < watchAfterMs) unwatch();
    else if (watchers.length === 0) watchers = watchFolders(cluster);
    else if (pace.isQuiet) void collectReports(cluster);
    else if (quietMs >= quietAfterMs) pace.setQuiet(true);
  });
  return () => {
    stop();
    unwatch();
    pace.markActive();
  };
}

/** A process has had work, and says how much of the cluster's attention that needs. */
export function onActivity(cluster: QuietContext, { wantsTurn, awaited }: ControlMessage & { kind: 'active' }): void {
  if (awaited !== undefined) checkAwaited(cluster, awaited);
  else if (wantsTurn) cluster.environment.pace.takeTurnSoon();
  else cluster.environment.pace.markActive();
}

/** A balancer has requests. That keeps the cluster awake only while a version is judged by its errors, or a program may read the status. */
export function onServing({ environment, desired }: ClusterBasics): void {
  const isJudging = desired.now.versions.slice(1).some(({ kept }) => kept === undefined);
  if (isJudging || environment.isStatusLive) environment.pace.markActive();
}

/** Whether the supervisor waits for something that only its periodic tasks would notice. */
function isBusy(cluster: QuietContext): boolean {
  const { state, desired } = cluster;
  const isChanging = ({ id, worker, givenUp }: NodeSlot): boolean =>
    desired.wants(id) && !givenUp ? !state.ring.includes(id) : worker !== null;
  return (
    cluster.phase !== 'ready' ||
    !state.settled ||
    state.view?.slowStart !== undefined ||
    state.slots.some(isChanging) ||
    desired.now.restarts.length > 0 ||
    desired.now.rollout !== null ||
    desired.now.versions.slice(1).some(({ name }) => cluster.judge.isInFirstMoment(name)) ||
    !isPlacementPublished(state) ||
    cluster.health.hasDoubts
  );
}

/** Returns a function that calls `act` once its own calls have paused. */
function afterEvents(act: () => void): () => void {
  let timer: NodeJS.Timeout | undefined;
  return () => {
    clearTimeout(timer);
    timer = setTimeout(act, eventPauseMs).unref();
  };
}

/** Acts when a file is deleted, and reads new output. Without a watch the cluster stays active. */
function watchFolders({ run, environment, sessionLog }: QuietContext): Watcher[] {
  const { pace, outputs, sockets } = environment;
  const wake = afterEvents(() => pace.markActive());
  const turn = afterEvents(() => pace.takeTurnSoon());
  const watchers: Watcher[] = [];
  const add = (path: string, listener: (event: string) => void): void =>
    void watchers.push(watch(path, listener).on('error', wake).unref());
  try {
    for (const folder of [run.path, sockets]) add(folder, wake);
    add(run.logs, (event) => (event === 'change' ? outputs.readSoon() : wake()));
    if (!platform.watchesOpenFiles)
      for (const name of namesIn(run.logs).filter((one) => one.endsWith('.log')))
        add(join(run.logs, name), () => outputs.readSoon());
    if (sessionLog === null) return watchers;
    for (const folder of [sessionLog.path, sessionLog.logs]) add(folder, wake);
    const logs = namesIn(sessionLog.logs).map((name) => join(sessionLog.logs, name));
    // Compaction deletes files too. In one turn the workers find out whether one is missing.
    watchers.push(watchNames(logs, turn));
  } catch {
    // The folder has just been deleted, or the system allows no further watch.
    pace.markActive();
  }
  return watchers;
}
