import { setTimeout as sleep } from 'node:timers/promises';
import { formatDuration } from '@limpet/config';
import type { Death } from '@limpet/core';
import { appReason, ownReason, type Reason } from '../base/events.ts';
import type { ExitStatus } from '../processes/death-watch.ts';
import { findDaemons, findRemedy, killDaemons, type WorkerChild } from '../processes/start-diagnosis.ts';
import type { WorkerProcess } from '../processes/worker-process.ts';
import { describeOverdueEnd } from '../rules/operations/failed-starts.ts';
import type { WorkerState } from '../rules/operations/nodes.ts';
import { type ClusterWith, isEnding } from './context.ts';

/* Why a worker has failed, mostly in its start, and what such a start may leave behind. */

type FailureContext = ClusterWith<'operations' | 'workers' | 'port'>;

/** A daemon may take this long to listen, so that it is not killed in the middle of its start, as in a migration. */
const daemonStartMs = 10_000;
const daemonPollMs = 100;

export interface ObservedDeath {
  readonly death: Death;
  /** The first line of the error that the app has thrown, or null. */
  readonly thrown: string | null;
  /** V8's line about a full heap, or null. */
  readonly outOfMemory: string | null;
}

export function onSpawnError({ operations }: FailureContext, worker: WorkerState, error: string): void {
  const why = ownReason(`it could not be started: ${error}`);
  operations.step({ kind: 'ended', worker, why, isKilled: false, downMs: 0 });
}

/** Ends the daemons that a failed start has left, and then calls `goOn`. For a worker that has served, it calls `goOn` at once. */
export function afterDaemons(
  cluster: FailureContext,
  worker: WorkerProcess,
  status: ExitStatus,
  goOn: () => void,
): void {
  const hasFinished = status.kind === 'exit' && status.code === 0 && !worker.state.leaving;
  const mayHaveDaemon = worker.readyAt === null && !worker.running.isRelay && (hasFinished || worker.state.isHopeless);
  const daemons = mayHaveDaemon ? findDaemons(worker.running.entry, cluster.port.number) : [];
  if (hasFinished && daemons.length > 0) {
    void refuseDaemon(cluster, worker, daemons).then(() => isEnding(cluster) || goOn());
    return;
  }
  killDaemons(daemons);
  goOn();
}

/** A start script that has put its server into the background would do so again, and each of these servers would want the port. */
async function refuseDaemon(
  cluster: FailureContext,
  worker: WorkerProcess,
  first: readonly WorkerChild[],
): Promise<void> {
  cluster.operations.step({ kind: 'hopeless', worker: worker.state });
  const until = performance.now() + daemonStartMs;
  const serverOf = (all: readonly WorkerChild[]) => all.find(({ ports }) => ports.length > 0);
  let daemons = first;
  while (daemons.length > 0 && !serverOf(daemons) && !isEnding(cluster) && performance.now() < until) {
    await sleep(daemonPollMs);
    daemons = findDaemons(worker.running.entry, cluster.port.number);
  }
  killDaemons(daemons);
  worker.failure ??= 'it has started a daemon and exited, but the server has to stay in the foreground';
  cluster.workers.warnOnce(
    `the app has exited and left a process in the background, which Limpet has stopped. Turn the app's daemon mode off. If its server is then still a child process, run it as it is: ${cluster.workers.formatAsIsStart(worker)}`,
  );
}

/** Why the node is down. For a failed start it also shows the remedy, if one is known. */
export function explainFailure(
  { workers, options }: FailureContext,
  worker: WorkerProcess,
  { death, thrown, outOfMemory }: ObservedDeath,
): Reason {
  const { slot, readyAt, hung, failure, startOutput, failureCode, downMs, running, state } = worker;
  const { overdue, leaving } = state;
  if (downMs > 0) return ownReason(`limpet kill keeps it down for ${formatDuration(downMs)}`);
  const own =
    hung?.why ?? failure ?? (overdue && describeOverdueEnd(overdue)) ?? (thrown === null ? outOfMemory : null);
  const ofApp = thrown ?? startOutput.reason();
  // The output may have the error of a child process, of which the app's own only says that it has failed.
  const remedyOf = (error: string | null): string | null =>
    findRemedy(error ?? '', workers.formatAsIsStart(worker), startOutput.lastLines);
  const remedy =
    readyAt === null && !leaving && !running.isRelay ? (remedyOf(thrown) ?? remedyOf(startOutput.reason())) : null;
  if (remedy !== null) workers.warnOnce(remedy);
  if (`${failureCode} ${ofApp}`.includes('LIMPET_APP_CLUSTER'))
    workers.warnOnce(`the app forks, so Limpet cannot load it. Run it as it is: ${workers.formatAsIsStart(worker)}`);
  if (own === null && ofApp !== null) return appReason(slot.id, ofApp);
  const when = readyAt === null ? ' before it listened on a port' : '';
  const reason = ownReason(own ?? `it ended (${death.how})${when}`);
  if (readyAt === null && failureCode !== null) {
    // The app may have caught the error without printing it.
    if (!ofApp?.includes(failureCode)) workers.warnOnce(reason.text);
    return { ...reason, shownAs: 'refusal' };
  }
  // Whoever says when or where the app is ready knows that it is a server.
  const isServer = options.waitReady || options.readyPath !== null || options.appPort !== null;
  const isSilent = overdue ? overdue.outcome !== 'ready' && !isServer : own === null && death.how === 'exit 0';
  return readyAt === null && isSilent ? { ...reason, mayBeNoServer: true } : reason;
}
