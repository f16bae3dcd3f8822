import { compareViews, hasMember, LimpetError, type MembershipEvent, type NodeId, unreachable } from '@limpet/core';
import type { ControlPeer } from '../base/control-server.ts';
import type { OperationChange } from '../base/events.ts';
import { pollUntil } from '../base/waiting.ts';
import { stopProcesses } from '../processes/running-child.ts';
import type { WorkerProcess } from '../processes/slot.ts';
import { versionAt } from '../settings/desired-state.ts';
import { type ClusterContext, recordAddresses } from './context.ts';
import type { PublishedView, ViewEffect } from './view-loop.ts';
import { announceNewCode, welcomeBalancers } from './welcome.ts';

/** A balancer that has not confirmed a view within this time is assumed to be paused or dead. */
const balancerViewMs = 2_000;

/** Gives the event to the membership machine, performs what follows from it in this turn, and returns that. */
export function stepMembership(cluster: ClusterContext, event: MembershipEvent): readonly ViewEffect[] {
  const effects = cluster.views.step(event);
  if (effects.length > 0) cluster.environment.pace.markActive();
  for (const effect of effects) {
    switch (effect.kind) {
      case 'publish':
        afterPublish(cluster, effect);
        break;
      case 'settled':
        cluster.deaths.recordSettled(effect.view);
        cluster.moves.settled();
        break;
      case 'drained': {
        const worker = cluster.workers.find(effect.node, effect.incarnation);
        if (worker === null || worker.leaving) break;
        reportOperation(cluster, effect.node, 'drained', `${effect.node} has handed its sessions over`);
        void dismissWorker(cluster, worker, worker.drainMs ?? cluster.options.drainMs);
        break;
      }
      case 'refused':
        // Only a drain is refused, and its caller decides what follows.
        break;
      default:
        unreachable(effect);
    }
  }
  return effects;
}

function afterPublish(cluster: ClusterContext, { view, before, diskError: why }: PublishedView): void {
  // A cluster's first view must be written: it marks the saved sessions of the previous run as outdated.
  if (why !== null && before === null) {
    cluster.serving.reject(new LimpetError('LIMPET_RUN_DIRECTORY', { dir: cluster.run.path, why }));
  } else if (why !== null) cluster.warn(why);
  cluster.sessionLog?.removeLoaded();
  cluster.moves.published(view, before);
  cluster.timeline.view(view);
  cluster.health.step({ kind: 'view', view });
  for (const node of view.ring) {
    const incarnation = view.members[node]?.incarnation ?? 0;
    if (before?.ring.includes(node) && hasMember(before, node, incarnation)) continue;
    cluster.emit({ kind: 'node-joined', node, incarnation, view: { term: view.term, number: view.number } });
    cluster.deaths.recordJoined(node, incarnation);
  }
  checkServing(cluster);
}

/** The worker has read the session logs, and its app listens: it joins the ring when the membership machine lets it. */
export function joinWorker(cluster: ClusterContext, worker: WorkerProcess): void {
  // A worker that was told to stop during its start must not join the ring.
  if (worker.leaving || worker.readyAt !== null) return;
  if (worker.overdue !== null) {
    cluster.workers.stopOverdue(worker, worker.overdue);
    return;
  }
  const { slot, incarnation } = worker;
  const ready = { kind: 'ready', node: slot.id, incarnation } as const;
  if (slot.expectsNewCode) announceNewCode(cluster);
  cluster.workers.markReady(worker);
  const startMs = performance.now() - worker.startedAt;
  if (startMs > (cluster.longestStartMs ?? 0)) {
    cluster.longestStartMs = startMs;
    welcomeBalancers(cluster);
  }
  cluster.emit({ kind: 'node-ready', node: slot.id, incarnation, notes: worker.ports });
  cluster.workers.checkMemory(worker);
  cluster.health.step(ready);
  stepMembership(cluster, { ...ready, versionSlot: versionAt(cluster.desired.now, slot.id).arm });
  cluster.workers.advance();
}

/** Lets a worker that is not in the ring finish its requests within `drainMs`, and end. */
export async function dismissWorker(cluster: ClusterContext, worker: WorkerProcess, drainMs: number): Promise<void> {
  const { view } = cluster.views;
  worker.leaving = true;
  clearTimeout(worker.readyTimer);
  // A balancer with an older view could send it a request while it ends.
  const hasView = ({ seen }: ControlPeer): boolean => view === null || (seen !== null && compareViews(seen, view) >= 0);
  await pollUntil(() => cluster.control.of('balancer').every(hasView), balancerViewMs);
  await stopProcesses(cluster.environment, [worker.running], drainMs, { spreadMs: drainMs });
}

/** Ends the start once a node and the balancers serve. After a takeover the cluster serves already, so one balancer is enough. */
export function checkServing(cluster: ClusterContext): void {
  const { options, port, balancers, workers, desired } = cluster;
  const { ring } = cluster.views;
  const ready = balancers.slots.filter(({ readyAt }) => readyAt !== null).length;
  const hasBalancers = ready === balancers.slots.length || (cluster.inheritance !== null && ready > 0);
  if (cluster.phase !== 'starting' || !hasBalancers || (ring.length === 0 && options.app !== null)) return;
  cluster.phase = 'ready';
  recordAddresses(cluster);
  const askedPort = workers.all.find(({ readyAt }) => readyAt !== null)?.askedPort ?? null;
  cluster.emit({
    kind: 'ready',
    ms: Math.round(performance.now() - cluster.startedAt),
    url: port.url,
    redirectUrl: port.redirectUrl,
    adminUrl: cluster.admin?.url ?? '',
    nodes: ring,
    wanted: workers.slots.filter(({ id }) => desired.wants(id)).length,
    appSessions: cluster.appSessions.current,
    appMemory: cluster.appMemory.current,
    ...(askedPort !== null && { askedPort }),
  });
  cluster.appMemory.takeNews();
  cluster.serving.resolve();
}

export const reportOperation = (
  { emit }: ClusterContext,
  node: NodeId | null,
  change: OperationChange,
  message: string,
): void => emit({ kind: 'operation', node, change, message });
