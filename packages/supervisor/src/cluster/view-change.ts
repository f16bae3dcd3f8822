import { hasMember, LimpetError, type NodeId } from '@limpet/core';
import type { OperationChange } from '../base/events.ts';
import type { OperationEffect } from '../rules/operations/events.ts';
import { type ClusterBasics, type ClusterWith, recordAddresses } from './context.ts';

export type ViewChangeContext = ClusterWith<'workers' | 'balancers' | 'port' | 'views' | 'health' | 'deaths'> &
  ClusterWith<'moves' | 'moveCounter' | 'sessionLog' | 'appSessions' | 'appMemory' | 'timeline'> &
  ClusterWith<'phase' | 'serving' | 'admin' | 'inheritance' | 'startedAt' | 'clockZeroMs'>;

export function publishView(
  cluster: ViewChangeContext,
  { view, before, deaths }: OperationEffect & { readonly kind: 'publish' },
): void {
  cluster.environment.pace.markActive();
  const why = cluster.views.publish(view, deaths, before === null);
  // A cluster's first view must be written: it marks the saved sessions of the previous run as outdated.
  if (why !== null && before === null) {
    cluster.serving.reject(new LimpetError('LIMPET_RUN_DIRECTORY', { dir: cluster.run.path, why }));
  } else if (why !== null) cluster.warn(why);
  cluster.sessionLog?.removeLoaded();
  cluster.moves.published(view, before);
  cluster.moveCounter.published(view, before);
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

/** Ends the start once a node and the balancers serve. After a reattachment the cluster serves already, so one balancer is enough. */
export function checkServing(cluster: ViewChangeContext): void {
  const { options, port, balancers, workers, desired, state } = cluster;
  const { ring } = state;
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
    wanted: state.slots.filter(({ id }) => desired.wants(id)).length,
    appSessions: cluster.appSessions.current,
    appMemory: cluster.appMemory.current,
    ...(askedPort !== null && { askedPort }),
  });
  cluster.appMemory.takeNews();
  cluster.serving.resolve();
}

export const reportOperation = (
  { emit }: ClusterBasics,
  node: NodeId | null,
  change: OperationChange,
  message: string,
): void => emit({ kind: 'operation', node, change, message });
