import { hasMember, LimpetError, messageOf, parseNodeId, type View } from '@limpet/core';
import type { ControlMessage, ControlPeer, Hello } from '../../base/control-server.ts';
import { defer } from '../../base/waiting.ts';
import { RunningChild, stopProcesses } from '../../processes/running-child.ts';
import { type ReattachmentEffect, type ReattachmentEvent, ReattachmentMachine } from '../../rules/reattachment.ts';
import type { OrphanedCluster } from '../../run-directory/find-orphans.ts';
import { isRole, type ProcessEntry } from '../../run-directory/process-table.ts';
import { readCurrent, writeCurrent } from '../../session-log/log-folder.ts';
import { writeOptions } from '../../settings/recorded-options.ts';
import type { ClusterWith } from '../context.ts';
import { type FailoverContext, failOverUnsupervised } from '../failover.ts';
import { controlHandlers, type MessageContext, rejectUntracked } from '../messages.ts';

type ReattachmentContext = FailoverContext & MessageContext & ClusterWith<'history' | 'term'>;

const tickMs = 10;

/** The state of an earlier supervisor's cluster, after the handshakes. */
export interface Reattachment extends Extract<ReattachmentEffect, { readonly kind: 'begin' }> {
  /** All living processes. */
  readonly processes: ReadonlyMap<string, RunningChild>;
  /** The admitted links with their hellos, and the queued queries of commands. Both keep growing until the reattachment is applied. */
  readonly greeted: ReadonlyMap<ControlPeer, Hello>;
  readonly queries: readonly (readonly [ControlPeer, ControlMessage])[];
}

/**
 * Waits for the processes of an earlier supervisor to connect, and determines the newest view and the dead members. Resolves within some
 * two seconds; the control links stay open, and no welcome has been sent yet. Rejects with LIMPET_OTHER_KEYS when a process has other
 * keys: then nothing has been changed.
 */
export async function meetOrphans(cluster: ReattachmentContext, orphans: OrphanedCluster): Promise<Reattachment> {
  const { environment, history, term } = cluster;
  const inherited = orphans.living.flatMap((entry) => RunningChild.inherit(environment, entry) ?? []);
  const processes = new Map(inherited.map((running) => [addressOf(running.entry), running]));
  const greeted = new Map<ControlPeer, Hello>();
  const queries: (readonly [ControlPeer, ControlMessage])[] = [];
  const outcome = defer<Reattachment>();
  const entries = inherited.flatMap(({ entry: { role, ...entry } }) => (isRole(role) ? { ...entry, role } : []));
  const machine = new ReattachmentMachine({ term, newest: history.newest, processes: entries }, performance.now());
  const step = (event: ReattachmentEvent): void => {
    for (const effect of machine.step(event, performance.now())) {
      if (effect.kind === 'learned') history.learn(effect.view);
      else if (effect.kind === 'begin') outcome.resolve({ ...effect, processes, greeted, queries });
      else {
        cluster.warn(`${addressOf(effect)} did not reconnect to the new supervisor: it is killed`);
        processes.get(addressOf(effect))?.kill('SIGKILL');
      }
    }
  };
  for (const [address, running] of processes) {
    running.onDeath(() => {
      processes.delete(address);
      step({ kind: 'died', name: running.entry.name, incarnation: running.incarnation });
    });
  }
  await cluster.control.open(environment.sockets, {
    admit(hello, peer) {
      if (hello.role === 'command') return true;
      const running = processes.get(addressOf(hello));
      if (running?.pid !== hello.pid) return rejectUntracked(peer);
      if (!peer.isProven) {
        // Its supervisor died before it was welcomed: it holds nothing, and cannot show that it belongs here.
        running.kill('SIGKILL');
        return false;
      }
      greeted.set(peer, hello);
      step({ kind: 'greeted', name: hello.name, incarnation: hello.incarnation, view: hello.seen });
      return true;
    },
    refused: () => outcome.reject(new LimpetError('LIMPET_OTHER_KEYS', { dir: cluster.run.path })),
    // Other messages can be dropped, because processes repeat their reports after the welcome.
    message: (peer, message) => void (peer.role === 'command' && queries.push([peer, message])),
    gone(peer) {
      greeted.delete(peer);
      processes.get(addressOf(peer))?.check();
    },
  });
  const timer = setInterval(() => step({ kind: 'tick' }), tickMs);
  return outcome.promise.finally(() => clearInterval(timer));
}

/**
 * Registers the inherited processes, sends them the views that they missed, and publishes this supervisor's first view. This is synchronous,
 * so no other message comes in between.
 */
export function applyReattachment(cluster: ReattachmentContext, reattachment: Reattachment): void {
  const { workers, balancers, emit } = cluster;
  const { term, inherited: view } = reattachment;
  const handlers = controlHandlers(cluster);
  cluster.control.handlers = handlers;
  for (const version of cluster.desired.now.versions) cluster.environment.variables.inherit(version);
  cluster.operations.step({ kind: 'begin', term, inherited: view });
  // Of two processes with the same name, the member is kept, or else the newer one.
  const rankOf = ({ entry: { name, incarnation } }: RunningChild): number =>
    view?.members[name]?.incarnation === incarnation ? Number.MAX_SAFE_INTEGER : incarnation;
  for (const running of [...reattachment.processes.values()].sort((a, b) => rankOf(b) - rankOf(a))) {
    register(cluster, running, view);
  }
  for (const [peer, hello] of reattachment.greeted) handlers.admit(hello, peer);
  const reports = view === null ? [] : failOverUnsupervised(cluster, reattachment.dead);
  emit({
    kind: 'adopted',
    term,
    nodes: workers.all.map(({ slot }) => slot.id),
    balancers: balancers.processes.map(({ entry }) => entry.name),
    differences: cluster.inheritance?.differences ?? [],
  });
  for (const report of reports) emit({ kind: 'died', report });
  for (const [peer, message] of reattachment.queries) handlers.message(peer, message);
  void cluster.port.hold();
  void stopProcesses(cluster.environment, balancers.surplus, cluster.options.stopMs);
  cluster.operations.step({ kind: 'resume' });
  claimSessionLog(cluster);
  // The new options are recorded once all workers that were started with the old ones have ended.
  void Promise.all(workers.processes.map(({ ended }) => ended)).then(() => {
    if (cluster.phase === 'ready') writeOptions(cluster.run.options, cluster.inEffect, cluster.warn);
  });
}

function register(
  { operations, state, workers, balancers, port, health, versionTotals }: ReattachmentContext,
  running: RunningChild,
  view: View | null,
): void {
  const { name, role, incarnation } = running.entry;
  const node = parseNodeId(name);
  if (role === 'balancer') {
    balancers.inherit(running);
    versionTotals.inheritBalancer(name, incarnation);
  } else if (role === 'holder') port.attachHolder(running);
  // A node must not have two processes. The earlier supervisor had lost track of this one.
  else if (workers.at(name) !== null) running.kill('SIGKILL');
  else if (node !== null) {
    const member = view !== null && hasMember(view, node, incarnation) ? (view.members[node] ?? null) : null;
    operations.step({ kind: 'inherit', node, incarnation, member });
    const { worker } = state.slotOf(node);
    if (worker !== null) workers.attach(worker, running);
    if (member !== null) health.step({ kind: 'ready', node, incarnation });
  }
}

/** Records this supervisor and its options with the log. */
function claimSessionLog({ run, sessionLog, warn }: ReattachmentContext): void {
  if (sessionLog === null) return;
  try {
    if (readCurrent(run) !== sessionLog.path) writeCurrent(run, sessionLog.path);
    sessionLog.claim();
  } catch (error) {
    warn(`the settings of the session log ${sessionLog.path} cannot be written: ${messageOf(error)}`);
  }
}

const addressOf = ({ name, incarnation }: Pick<ProcessEntry, 'name' | 'incarnation'>): string =>
  `${name}.${incarnation}`;
