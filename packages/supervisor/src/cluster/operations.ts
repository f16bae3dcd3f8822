import { LimpetError, type NodeId, numberOf } from '@limpet/core';
import { badCommand, because, ownReason, type Reason } from '../base/events.ts';
import { reasonOf } from '../base/files.ts';
import { stopProcesses } from '../processes/running-child.ts';
import { failsToStart, type NodeSlot, type WorkerProcess } from '../processes/slot.ts';
import { retireLogs } from '../session-log/log-folder.ts';
import { type DesiredState, freeNodes, nodesOf, type RestartRequest } from '../settings/desired-state.ts';
import { recordAppFile, writeOptions } from '../settings/recorded-options.ts';
import { resolveLink } from '../settings/releases.ts';
import { isOneStep } from '../settings/rollout.ts';
import { type ClusterContext, isEnding } from './context.ts';
import { dismissWorker, reportOperation, stepMembership } from './view-change.ts';
import { welcomeBalancers } from './welcome.ts';

/*
 * Drain, undrain, restart, scale and pause. Each records the desired state and returns; the membership machine decides when a member may
 * leave. A drain goes on in view-change.ts, which stops the worker once its sessions are handed over, and ends in `onNodeDown`.
 */

/** The time for the requests of a node without a server, if all other users wait for its successor. */
const lastNodeGraceMs = 1_000;
/** As many nodes as `--nodes` allows. */
export const clusterNodesMax = 256;

/** Throws LIMPET_UNKNOWN_NODE or LIMPET_LAST_NODE. */
export function drainNode(cluster: ClusterContext, name: string): void {
  const { desired } = cluster;
  const slot = cluster.workers.slotOf(name);
  if (!desired.wants(slot.id)) return;
  if (!leaveRing(cluster, slot.id)) throw new LimpetError('LIMPET_LAST_NODE', { node: slot.id });
  desired.change({ drained: [...desired.now.drained, slot.id], restarts: restartsWithout(cluster, slot.id) });
  if (slot.worker !== null) slot.worker.isRestarting = false;
  dismissIfUnready(cluster, slot);
  reportOperation(cluster, slot.id, 'drain', `${slot.id} is being drained`);
  advanceRestarts(cluster);
}

export function undrainNode(cluster: ClusterContext, name: string): void {
  const { desired, workers } = cluster;
  const slot = workers.slotOf(name);
  if (desired.wants(slot.id)) return;
  desired.change({ drained: desired.now.drained.filter((node) => node !== slot.id) });
  stepMembership(cluster, { kind: 'undrain', node: slot.id });
  reportOperation(cluster, slot.id, 'undrain', `${slot.id} is back in service`);
  workers.queueStart(slot);
}

/** Asks the membership machine to drain the node. False: it refuses, because no other node would serve. */
const leaveRing = (cluster: ClusterContext, node: NodeId): boolean =>
  !stepMembership(cluster, { kind: 'drain', node }).some(({ kind }) => kind === 'refused');

/** A node without a ready worker has nothing to hand over, so it need not wait for the membership machine. */
function dismissIfUnready(cluster: ClusterContext, slot: NodeSlot): void {
  if (slot.worker === null) {
    cluster.workers.cancelStart(slot);
    onNodeDown(cluster, slot, null);
  } else if (slot.worker.readyAt === null) void dismissWorker(cluster, slot.worker, 0);
}

/** Call when nothing runs for the node any more. `worker`: the one that has just ended, in whatever way. */
export function onNodeDown(cluster: ClusterContext, slot: NodeSlot, worker: WorkerProcess | null): void {
  if (isEnding(cluster)) return;
  const isWanted = cluster.desired.wants(slot.id);
  if (worker?.isRestarting || (worker?.hasClosedServer && isWanted)) {
    stepMembership(cluster, { kind: 'undrain', node: slot.id });
  }
  if (!nodesOf(cluster.desired.now).includes(slot.id)) cluster.workers.remove(slot);
  if (!isWanted) reportOperation(cluster, slot.id, 'down', `${slot.id} is down, as requested`);
  advanceRestarts(cluster);
}

/** Restarts a node whose app has closed its server. Its users move as in a drain, and its open requests may finish. */
export function replaceClosedWorker(cluster: ClusterContext, worker: WorkerProcess): void {
  if (isEnding(cluster) || worker.leaving || worker.readyAt === null || worker.hasClosedServer) return;
  const { id } = worker.slot;
  worker.hasClosedServer = true;
  reportOperation(cluster, id, 'drain', `the app has closed its server in ${id}, so ${id} is drained and restarted`);
  if (!leaveRing(cluster, id)) stopLastClosedWorker(cluster, worker);
}

/** Its end counts as a death, after which the next process takes the sessions from its log. */
function stopLastClosedWorker(cluster: ClusterContext, { slot: { id }, running }: WorkerProcess): void {
  const message = `no other node serves, so the requests of ${id} get ${lastNodeGraceMs / 1_000} s instead of --drain-time`;
  reportOperation(cluster, id, 'drain', message);
  void stopProcesses(cluster.environment, [running], lastNodeGraceMs);
}

/**
 * Restarts a node, or with `null` all, one after the other. Every process that runs now is replaced, also one that has just begun. `drainMs`
 * replaces `--drain-time` for these processes.
 */
export function restartNodes(cluster: ClusterContext, name: string | null, drainMs: number | null = null): void {
  const { workers, desired, options } = cluster;
  assertApp(cluster, 'restart');
  const chosen = name === null ? workers.slots.filter(({ id }) => desired.wants(id)) : [workers.slotOf(name)];
  const drained = chosen.find(({ id }) => !desired.wants(id));
  if (drained !== undefined) throw new LimpetError('LIMPET_NODE_DRAINED', { node: drained.id });
  const { main } = desired;
  // Only a restart of all nodes follows the link, so that the nodes of a version run the same code.
  const folder = name === null && options.app !== null ? resolveLink(options.app, main) : main.folder;
  cluster.abandonedRestart = null;
  // A node that is in the queue already keeps its place.
  const queue = new Map(desired.now.restarts.map((restart) => [restart.node, restart]));
  if (folder !== undefined && folder !== main.folder) {
    desired.change({ versions: desired.versionsWith({ ...main, folder }) });
    reportOperation(cluster, null, 'version', `${main.name} restarts with the release in ${folder}`);
  }
  const former = (node: NodeId) =>
    queue.get(node)?.folder ?? (main.nodes.includes(node) && folder !== main.folder ? main.folder : undefined);
  for (const slot of chosen) {
    workers.forgetFailures(slot);
    if (slot.worker !== null) slot.worker.drainMs = drainMs;
    const runs = former(slot.id);
    queue.set(slot.id, { node: slot.id, incarnation: slot.incarnation, ...(runs !== undefined && { folder: runs }) });
  }
  // Nodes that do not serve come first: they show whether the code starts, and the others may need them to take their users.
  const rankOf = ({ node }: RestartRequest): number => {
    const worker = workers.findSlot(node)?.worker;
    return worker?.readyAt == null || worker.isRestarting ? 0 : 1;
  };
  desired.change({ restarts: [...queue.values()].sort((a, b) => rankOf(a) - rankOf(b)) });
  for (const slot of chosen) workers.queueStart(slot);
  if (name === null) markAppApplied(cluster);
  const refused = advanceRestarts(cluster);
  if (refused !== null) throw new LimpetError('LIMPET_LAST_NODE', { node: refused });
}

/** Call when all workers begin to be replaced. The new ones read the app's file as it is now, so a later reload has no change to apply. */
export function markAppApplied(cluster: ClusterContext): void {
  const { options, inEffect, run, warn } = cluster;
  const app = options.app && recordAppFile(options.app);
  if (app === null || app === inEffect.app) return;
  cluster.inEffect = { ...inEffect, app };
  writeOptions(run.options, cluster.inEffect, warn);
}

/** Goes on with the restarts: one node at a time, the next when the view is settled. Returns a node whose restart was refused, or null. */
export function advanceRestarts(cluster: ClusterContext): NodeId | null {
  const { desired, workers, views } = cluster;
  // The change that --watch has seen may be the fix for an endless loop, and a blocked worker would hold up every drain.
  for (const worker of workers.all)
    if (worker.drainMs !== null && !isEnding(cluster)) cluster.health.killIfHung(worker);
  for (const { node, incarnation, folder } of isEnding(cluster) ? [] : desired.now.restarts) {
    const slot = workers.findSlot(node);
    if (slot === undefined) desired.change({ restarts: restartsWithout(cluster, node) });
    else if (failsToStart(slot)) {
      abandonRestarts(cluster, node, because(`${node} does not start`, slot.reason));
      if (folder !== undefined) restoreRelease(cluster, folder);
      break;
    } else if (slot.incarnation === incarnation) {
      const { worker } = slot;
      if (worker === null || worker.readyAt === null || workers.all.some(({ isRestarting }) => isRestarting)) break;
      // The rollout of a single node decides alone which process serves.
      if (isOneStep(desired.now.rollout)) break;
      if (cluster.health.isEveryNodeSuspect) {
        // No node could take over, and this one would not notice a request to stop.
        cluster.health.killIfHung(worker);
        break;
      }
      if (beginRestart(cluster, worker) || awaitsOtherNode(cluster, worker)) break;
      abandonRestarts(cluster, node, ownReason('no other node would serve requests'));
      return node;
    } else {
      const isBack = views.ring.includes(node) && views.view?.members[node]?.incarnation === slot.incarnation;
      if (!isBack || !views.settled || awaitsResponses(cluster, slot.worker)) break;
      desired.change({ restarts: restartsWithout(cluster, node) });
      reportOperation(cluster, node, 'restarted', `${node} was restarted`);
    }
  }
  return null;
}

/** A rolling restart keeps the remaining old workers until the new one responds as well as they do. After `--ready-timeout` it gives up. */
function awaitsResponses(cluster: ClusterContext, worker: WorkerProcess | null): boolean {
  const { desired, earlyErrors, options } = cluster;
  if (worker === null || worker.readyAt === null || desired.now.restarts.length < 2) return false;
  // In development, an error of the new code is what its author wants to see.
  if (options.watch) return false;
  const nowMs = performance.now();
  const verdict = earlyErrors.verdictOf(worker, nowMs);
  if (verdict === 'failing' && nowMs - worker.readyAt >= options.readyTimeoutMs)
    abandonRestarts(cluster, worker.slot.id, ownReason(earlyErrors.reasonOf(worker) ?? ''));
  return verdict !== 'serving';
}

/** False: no other node serves, although the cluster has others. */
function beginRestart(cluster: ClusterContext, worker: WorkerProcess): boolean {
  worker.isRestarting = true;
  worker.slot.expectsNewCode = true;
  if (leaveRing(cluster, worker.slot.id)) return true;
  if (worker.hasClosedServer) stopLastClosedWorker(cluster, worker);
  else if (isOnlyNode(cluster, worker) && cluster.views.view !== null)
    stopOnlyNode(cluster, worker, worker.drainMs ?? cluster.options.drainMs).catch((error: unknown) => {
      worker.isRestarting = false;
      abandonRestarts(cluster, worker.slot.id, ownReason(reasonOf(error)));
    });
  else worker.isRestarting = false;
  return worker.isRestarting;
}

/** Another node is about to serve, or to end. Either makes the restart possible. */
const awaitsOtherNode = ({ workers }: ClusterContext, { slot }: WorkerProcess): boolean =>
  workers.slots.every((other) => other === slot || other.givenUp || !failsToStart(other));

/** All other nodes are drained or given up, and their workers have ended. */
const isOnlyNode = ({ workers, desired }: ClusterContext, { slot }: WorkerProcess): boolean =>
  workers.slots.every(
    (other) => other === slot || (other.worker === null && (other.givenUp || !desired.wants(other.id))),
  );

/** Ends the restart at this node. The nodes after it keep their workers. */
function abandonRestarts(cluster: ClusterContext, node: NodeId, why: Reason): void {
  const kept = restartsWithout(cluster, node).map((restart) => restart.node);
  const rest = kept.length === 0 ? '' : `, and has not reached ${kept.join(' ')}`;
  cluster.abandonedRestart = because(`the restart has stopped at ${node}${rest}`, why);
  // Warnings are public. The node's own lines have the app's error.
  cluster.warn(cluster.abandonedRestart.open);
  cluster.desired.change({ restarts: [] });
}

/** Otherwise each node that crashes would start the release that has just failed. */
function restoreRelease(cluster: ClusterContext, folder: string): void {
  const { desired } = cluster;
  desired.change({ versions: desired.versionsWith({ ...desired.main, folder }), withdrawn: desired.main.folder });
  reportOperation(cluster, null, 'version', `${desired.main.name} goes on with the release in ${folder}`);
}

const restartsWithout = ({ desired }: ClusterContext, node: NodeId): DesiredState['restarts'] =>
  desired.now.restarts.filter((restart) => restart.node !== node);

/**
 * No other node can take the sessions of the only one, and the app may not run twice: so its end is a full stop of the nodes alone.
 * The balancers keep the requests that come until the next process serves. Rejects when the view file cannot be written.
 */
export async function stopOnlyNode(cluster: ClusterContext, worker: WorkerProcess, drainMs: number): Promise<void> {
  if (worker.leaving) return;
  const { history, views, sessionLog } = cluster;
  const { view } = views;
  const homing = view?.homing;
  // The next process is the first of a new term, as after a full stop: it takes the sessions from the retired logs.
  const term = history.reserveTerm(0, Date.now());
  history.forget();
  if (view !== null) cluster.lastView = numberOf(view);
  welcomeBalancers(cluster);
  views.begin(term, null);
  stepMembership(cluster, { kind: 'want', nodes: nodesOf(cluster.desired.now) });
  for (const node of cluster.desired.now.drained) stepMembership(cluster, { kind: 'drain', node });
  for (const { id: node, givenUp } of cluster.workers.slots)
    if (givenUp) stepMembership(cluster, { kind: 'givenUp', node });
  if (homing !== undefined) stepMembership(cluster, { kind: 'rules', rules: homing });
  worker.leaving = true;
  // A node that another command adds meanwhile must not open the logs before they are retired.
  const releaseQueue = cluster.workers.holdQueue();
  await stopProcesses(cluster.environment, [worker.running], drainMs, { spreadMs: drainMs, flushes: true });
  releaseQueue();
  // The next process opens the logs after its welcome, which cannot have been sent yet.
  if (sessionLog !== null) retireLogs(sessionLog.path, term);
}

/** `count`: the number of nodes of the main version. */
export function scaleNodes(cluster: ClusterContext, count: number): void {
  assertApp(cluster, 'scale');
  const [main, ...others] = cluster.desired.now.versions;
  const all = nodesOf(cluster.desired.now);
  const countMax = clusterNodesMax - (all.length - main.nodes.length);
  if (!Number.isInteger(count) || count < 1 || count > countMax) {
    throw badCommand(`scale needs a whole number from 1 to ${countMax}`);
  }
  // A stopping node of another version keeps its name until it has ended. One of this version can be reused.
  const ending = cluster.workers.slots.filter(({ version }) => version.name !== main.name).map(({ id }) => id);
  const fresh = freeNodes([...all, ...ending], Math.max(0, count - main.nodes.length));
  setNodes(cluster, { versions: [{ ...main, nodes: [...main.nodes.slice(0, count), ...fresh] }, ...others] });
  reportOperation(cluster, null, 'scale', `scaling from ${main.nodes.length} to ${count} nodes`);
}

/**
 * Sets the versions and their nodes: starts new nodes, and drains those that are no longer listed. Throws LIMPET_LAST_NODE if only drained
 * nodes would remain.
 */
export function setNodes(
  cluster: ClusterContext,
  change: Pick<DesiredState, 'versions'> & Partial<DesiredState>,
): void {
  const { workers, desired } = cluster;
  const nodes = nodesOf(change);
  const drained = desired.now.drained.filter((node) => nodes.includes(node));
  if (drained.length === nodes.length) throw new LimpetError('LIMPET_LAST_NODE', { node: drained[0] ?? '' });
  desired.change({ drained, restarts: desired.now.restarts.filter(({ node }) => nodes.includes(node)), ...change });
  stepMembership(cluster, { kind: 'want', nodes });
  for (const node of nodes) if (desired.wants(node)) workers.queueStart(workers.add(node));
  for (const slot of workers.slots.filter(({ id }) => !nodes.includes(id))) dismissIfUnready(cluster, slot);
}

/** Sends SIGSTOP or SIGCONT. A paused node stays a member unless the health monitor kills it. Throws LIMPET_NODE_DOWN. */
export function setPaused(cluster: ClusterContext, name: string, paused: boolean): void {
  const { id, worker } = cluster.workers.slotOf(name);
  if (worker === null) throw new LimpetError('LIMPET_NODE_DOWN', { node: id });
  worker.running.kill(paused ? 'SIGSTOP' : 'SIGCONT');
  if (worker.paused === paused) return;
  worker.paused = paused;
  if (paused) reportOperation(cluster, id, 'pause', `${id} is paused (SIGSTOP)`);
  else reportOperation(cluster, id, 'resume', `${id} is resumed (SIGCONT)`);
}

/** After a takeover, passes the desired state to the membership machine, because views do not contain it. */
export function resumeOperations(cluster: ClusterContext): void {
  const [next] = cluster.desired.now.restarts;
  for (const { id: node, incarnation } of cluster.workers.slots) {
    const isRestarting = next?.node === node && next.incarnation === incarnation;
    if (!cluster.desired.wants(node)) leaveRing(cluster, node);
    else if (!isRestarting) stepMembership(cluster, { kind: 'undrain', node });
  }
  advanceRestarts(cluster);
}

/** Throws if the cluster runs no app. */
export function assertApp({ options }: ClusterContext, what: string): void {
  if (options.app !== null) return;
  throw badCommand(`there is nothing to ${what}: this cluster runs no app, its upstreams are external`);
}
