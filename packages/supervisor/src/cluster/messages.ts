import { LimpetError, messageOf, Repository } from '@limpet/core';
import { availableProcessors } from '@limpet/system';
import type { ControlHandlers, ControlMessage, ControlPeer, Hello } from '../base/control-server.ts';
import { badCommand } from '../base/events.ts';
import type { RunningChild } from '../processes/running-child.ts';
import type { ClusterWith } from './context.ts';
import { pinUserSoon } from './placement.ts';
import { type QueryContext, runQuery } from './queries.ts';
import { onActivity, onServing, type QuietContext } from './quiet.ts';
import { markFormerServers } from './restart-advice.ts';
import { checkServing, type ViewChangeContext } from './view-change.ts';
import { applyServerSettings, renewTicketKey, welcomeBalancers, welcomeOf } from './welcome.ts';

export type MessageContext = QueryContext & QuietContext & ViewChangeContext & ClusterWith<'pins' | 'overload'>;

const processors = availableProcessors();

/** What the supervisor does with the messages of workers, balancers and commands. */
export const controlHandlers = (cluster: MessageContext): ControlHandlers => ({
  admit(hello, peer) {
    cluster.environment.pace.markActive();
    return hello.role === 'command' || admit(cluster, hello, peer);
  },
  refused: ({ role, name, incarnation }) =>
    cluster.warn(`the ${role} of ${name}.${incarnation} was refused: its keys differ from this cluster's`),
  message(peer, message) {
    if (message.kind === 'active') onActivity(cluster, message);
    else if (message.kind === 'spawned' && message.pid !== null) cluster.port.killLate(message.pid);
    else if (peer.role === 'app') onWorkerMessage(cluster, peer, message);
    else if (peer.role === 'balancer') onBalancerMessage(cluster, peer, message);
    else if (peer.role === 'command' && message.kind === 'ask') void answer(cluster, peer, message);
  },
  gone(peer) {
    if (peer.role === 'app' || peer.role === 'balancer') cluster.figures.ended(peer.name);
    if (peer.role === 'balancer') cluster.upstreams.ended(peer.name);
    if (peer.role === 'app') applyServerSettings(cluster, `${peer.name}.${peer.incarnation}`, null);
    // A closed link does not prove a death, so it only triggers a check of the process.
    findProcess(cluster, peer)?.check();
    cluster.environment.pace.markActive();
  },
});

function findProcess(cluster: MessageContext, { name, incarnation }: ControlPeer): RunningChild | undefined {
  const all = [...cluster.workers.processes, ...cluster.balancers.processes, ...cluster.port.processes];
  return all.find(({ entry }) => entry.name === name && entry.incarnation === incarnation);
}

function admit(cluster: MessageContext, hello: Hello, peer: ControlPeer): boolean {
  // Also checks the pid, because a child process of the app may have inherited the worker's environment.
  if (findProcess(cluster, peer)?.pid !== hello.pid) return rejectUntracked(peer);
  const worker = cluster.workers.find(hello.name, hello.incarnation);
  if (hello.role === 'balancer') {
    // Sent first, because the balancer may begin to serve at the welcome.
    cluster.pins.sendAll(peer);
    cluster.upstreams.sendStates();
  }
  peer.send(welcomeOf(cluster, hello.role));
  if (!cluster.views.catchUp(peer)) {
    // It has missed more views than are kept; a new process joins in its place.
    worker?.running.kill('SIGKILL');
    return false;
  }
  if (hello.role === 'balancer') {
    cluster.health.sendSuspects(peer);
    if (cluster.options.store instanceof Repository) peer.send({ kind: 'cut-off', isCutOff: cluster.isCutOff });
  }
  if (worker !== null) cluster.operations.step({ kind: 'connected', worker: worker.state });
  return true;
}

/** A process of this cluster that the supervisor does not track must not keep running. */
export function rejectUntracked(peer: ControlPeer): false {
  if (peer.isProven) peer.send({ kind: 'stop', graceMs: 0 });
  return false;
}

function onWorkerMessage(cluster: MessageContext, { name, incarnation }: ControlPeer, message: ControlMessage): void {
  const worker = cluster.workers.find(name, incarnation);
  if (worker === null) return;
  const { id: node } = worker.slot;
  switch (message.kind) {
    case 'ready':
      worker.ports = message.notes;
      worker.startMemoryBytes ??= message.memoryBytes;
      worker.askedPort = message.askedPort ?? null;
      worker.startInstance = message.startInstance ?? null;
      cluster.operations.step({ kind: 'ready', worker: worker.state });
      return;
    case 'closed':
      cluster.operations.step({ kind: 'closed', worker: worker.state });
      if (worker.state.hasClosedServer) markFormerServers(cluster, worker);
      return;
    case 'unavailable':
      worker.wasUnavailable = true;
      return;
    case 'not-ready':
      cluster.operations.step({ ...message, worker: worker.state });
      // A test has no status in which its command could read this, but it shows the worker's line about it.
      if (cluster.options.tested) worker.startOutput.release();
      return;
    case 'refusing':
      cluster.operations.step({ kind: 'refusing', worker: worker.state, heldMs: message.heldMs });
      return;
    case 'warning':
      cluster.workers.warnOnce(message.text);
      return;
    case 'signalled':
      worker.running.markSignalled();
      return;
    case 'replaced':
      markFormerServers(cluster, worker);
      return;
    case 'done':
      worker.done = message.view;
      cluster.deaths.recordTakeover(node, message);
      cluster.moveCounter.record(node, message.gained);
      cluster.operations.step({ kind: 'done', node, incarnation, view: message.view });
      return;
    case 'load':
      cluster.operations.step({ ...message, node });
      return;
    case 'beat':
      worker.debuggerPort = message.debuggerPort;
      cluster.health.step({ kind: 'beat', node, incarnation, inspected: message.inspected });
      return;
    case 'stats': {
      const { kind: _, ...stats } = message;
      if (stats.log !== undefined) cluster.logWatch?.record(stats.log, worker.stats.log, performance.now());
      worker.stats = stats;
      publishCutOff(cluster);
      cluster.appSessions.record(cluster.workers.all);
      publishUserMemory(cluster);
      // What is found earlier is in the banner.
      if (cluster.phase === 'ready' && stats.appMemory?.length)
        for (const line of cluster.appMemory.takeNews()) cluster.warn(line);
      cluster.figures.worker(node, incarnation, stats);
      cluster.fullNodes.record(node, incarnation, stats, performance.now());
      return;
    }
    case 'app-settings':
      applyServerSettings(cluster, `${name}.${incarnation}`, message.server);
      return;
    case 'children':
      worker.running.tieChildren(message.pids);
      return;
    case 'flushed':
      worker.flushed = message;
      return;
    case 'failed':
      worker.failure = message.message;
      worker.failureCode = message.code;
      return;
  }
}

/** It stays true, because the warning about lost data comes when the worker that has reported it is gone. */
function publishUserMemory(cluster: MessageContext): void {
  if (cluster.keepsUsersInMemory) return;
  cluster.keepsUsersInMemory = cluster.workers.all.some(
    ({ stats }) => stats.appSessions?.keptIn === 'memory' || stats.appMemory?.some(({ isUserData }) => isUserData),
  );
  if (cluster.keepsUsersInMemory) welcomeBalancers(cluster);
}

function publishCutOff(cluster: MessageContext): void {
  const isCutOff = cluster.workers.all.some(({ state, stats }) => state.isConnected && stats.isCutOff);
  if (isCutOff === cluster.isCutOff) return;
  cluster.isCutOff = isCutOff;
  for (const balancer of cluster.control.of('balancer')) balancer.send({ kind: 'cut-off', isCutOff });
  if (isCutOff) cluster.warn(`${cluster.options.store} cannot be used: health checks get 503 until it can`);
}

function onBalancerMessage(cluster: MessageContext, peer: ControlPeer, message: ControlMessage): void {
  // Its last message may be read after its end.
  if (message.kind === 'cut') cluster.stop.countCut(message.requests);
  const slot = cluster.balancers.find(peer.name, peer.incarnation);
  if (slot === undefined) return;
  switch (message.kind) {
    case 'ready':
      slot.readyAt ??= performance.now();
      slot.restarts.everReady = true;
      slot.certificates = message.certificates;
      checkServing(cluster);
      return;
    case 'stats':
      peer.seen = message.view;
      if (message.isServing) onServing(cluster);
      slot.watch?.heard(message.isServing);
      renewTicketKey(cluster);
      return;
    case 'traffic': {
      const before = cluster.figures.balancerRequests(peer.name);
      cluster.figures.balancer(peer.name, peer.incarnation, message.use, message.nodes);
      cluster.versionTotals.skipInherited(peer.name, peer.incarnation, message.nodes);
      cluster.operations.step({ kind: 'traffic', requests: cluster.figures.balancerRequests(peer.name) - before });
      cluster.balancers.refusals.record(message.refusals);
      slot.certificates = message.certificates;
      for (const line of cluster.balancers.certificates.takeNews(Date.now())) cluster.warn(line);
      cluster.rebalancer.recordUserLoad(peer.name, message.users);
      const capacity = { nodes: cluster.state.view?.ring.length ?? 0, processors };
      const overload = cluster.overload.record(message.nodes, capacity, performance.now());
      if (overload !== null) cluster.emit(overload);
      return;
    }
    case 'pins':
      cluster.pins.share(peer, message.pins);
      if (message.sync !== undefined) cluster.pins.confirm(peer, message.sync);
      return;
    case 'upstream-reports':
      cluster.upstreams.report(peer, message.reports);
      return;
    case 'reset':
      cluster.workers.find(message.node, message.incarnation)?.running.check();
      return;
    case 'put':
      try {
        pinUserSoon(cluster, message.family, message.to);
      } catch (error) {
        // The target of the pin link may have been removed meanwhile. The sessions then stay, and the user gets an error page.
        cluster.warn(`a pin link could not be applied: ${messageOf(error)}`);
      }
      return;
    case 'failed':
      slot.failure = message;
      return;
  }
}

async function answer(
  cluster: MessageContext,
  peer: ControlPeer,
  { sequence, question, body }: ControlMessage & { readonly kind: 'ask' },
): Promise<void> {
  try {
    peer.send({ kind: 'answer', sequence, ok: true, body: await runQuery(cluster, question, body, peer.gone) });
  } catch (error) {
    const { code, detail } = error instanceof LimpetError ? error : badCommand(messageOf(error));
    peer.send({ kind: 'answer', sequence, ok: false, body: { code, detail } });
  }
}
