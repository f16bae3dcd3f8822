import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { LimpetError, unreachable } from '@limpet/core';
import type { DeathReport, NodeStatus, Status } from '@limpet/supervisor';
import { sendSignal } from '@limpet/system';
import { answerMs } from './client.ts';
import { waitUntil } from './closed-loop.ts';
import type { DrillCluster } from './cluster.ts';
import { type FaultKind, faultTable } from './fault-kinds.ts';
import type { DrillLoad } from './load.ts';
import type { NodeUptimes, Outage, Outages } from './outages.ts';
import type { Random } from './random.ts';
import { type DrillContext, DrillSession } from './session.ts';

export interface FaultContext {
  readonly cluster: DrillCluster;
  readonly load: DrillLoad;
  readonly context: DrillContext;
  readonly outages: Outages;
  readonly random: Random;
  /** The nodes that were hit last. */
  readonly recent: string[];
  readonly uptimes: NodeUptimes;
}

/** One fault and its outcome. Times are milliseconds. */
export interface FaultRecord {
  readonly kind: FaultKind;
  /** The targeted incarnations. */
  readonly victims: readonly string[];
  /** Worker processes that died of it. */
  readonly deaths: number;
  /** Processes killed, workers and others. */
  readonly kills: number;
  /** Time until an affected user was served again; null if the fault causes no outage. */
  readonly firstSuccessMs: number | null;
  readonly settledMs: number;
  /** Sessions in the cluster after it, as the cluster counts them. */
  readonly sessions: number;
  /** The cluster's own figures of each death. */
  readonly reports: readonly TimedReport[];
}

/** The most sessions that there were after any of the faults. */
export const countedMax = (faults: readonly FaultRecord[]): number =>
  faults.reduce((most, { sessions }) => Math.max(most, sessions), 0);

/** The cluster's death report, with the detection time that only the drill can measure. */
interface TimedReport {
  readonly report: DeathReport;
  /** Wall-clock time from the signal to the confirmed death; null if the drill sent no signal. */
  readonly detectedMs: number | null;
}

/** Number of affected users who send a request right after a fault. */
const nudged = 8;
const pauseMs = { least: 50, most: 900 } as const;
const blockMs = { least: 100, most: 1_500 } as const;
/** How long the cluster goes without a supervisor before the next is started. */
const alone = { least: 0, most: 1_000 } as const;
/** Longer than the supervisor lets any hung process live. */
const hangMs = 20_000;
/** Longer than the drains of a kept version take. */
const keptMsMax = 120_000;
/** Probability that a draw avoids the nodes that were hit last. */
const restedShare = 0.8;
/** If no user is served within this time, the figure stays null. */
const firstSuccessMsMax = 5_000;

/** Injects the fault and returns its outcome once the cluster has settled. */
export async function injectFault(kind: FaultKind, drill: FaultContext): Promise<FaultRecord> {
  const before = await drill.cluster.status();
  drill.context.counters.begin(kind);
  const began = performance.now();
  const wallBegan = Date.now();
  const { victims = [], gone = [], outage, signalAt = null, otherKills = 0 } = await perform(kind, drill, before);
  const after = await drill.cluster.settled(gone);
  // The first success needs a request, so it may come after the view has settled.
  if (outage !== undefined) await waitUntil(() => outage.firstSuccessMs !== null, firstSuccessMsMax);
  const now = performance.now();
  const settledMs = signalAt === null ? now - began : Date.now() - signalAt;
  drill.uptimes.record(after.nodes, now - settledMs, now);
  // End the outage first, so that failures during the wait are not excused.
  drill.outages.end();
  // Requests that ran alongside a crashing one are retried when the cluster has recovered. If the next crash hit them too, they would be
  // suspects twice and be refused, although they are harmless.
  await waitUntil(() => !drill.context.client.hasPendingFrom(now), answerMs);
  const reports = after.lastDeaths
    .filter(({ at }) => at >= wallBegan - 1)
    .map((report) => ({ report, detectedMs: signalAt === null ? null : report.at - signalAt }));
  // One fault can kill a node twice: a crashing request that ran alongside others is retried once.
  const deaths = after.nodes.reduce((sum, { id, incarnation }) => {
    const isAnother = incarnation !== nodeOf(before, id)?.incarnation;
    return sum + Math.max(isAnother ? 1 : 0, reports.filter(({ report }) => report.node === id).length);
  }, 0);
  const kills = faultTable[kind].isCommand ? 0 : deaths + otherKills;
  const firstSuccessMs = outage?.firstSuccessMs ?? null;
  const sessions = after.nodes.reduce((sum, node) => sum + node.sessions.primary, 0);
  return { kind, victims, deaths, kills, firstSuccessMs, settledMs, sessions, reports };
}

interface InjectedFault {
  readonly victims?: readonly string[];
  /** Processes that must be gone before the cluster counts as settled. */
  readonly gone?: readonly number[];
  readonly outage?: Outage;
  /** When the drill sent SIGKILL to the victims, in milliseconds since the epoch. */
  readonly signalAt?: number;
  /** Killed processes other than workers. */
  readonly otherKills?: number;
}

function perform(kind: FaultKind, drill: FaultContext, status: Status): Promise<InjectedFault> {
  switch (kind) {
    case 'kill':
      return kill(drill, status, 1);
    case 'double':
      return kill(drill, status, 2);
    case 'crash':
      return crash(drill, status, ['exit?', 'throw?', 'abort?']);
    case 'memory':
      return crash(drill, status, ['memory?']);
    case 'block':
      return block(drill);
    case 'pause':
      return pause(drill, status);
    case 'hang':
      return hang(drill, status);
    case 'balancer':
      return killBalancer(drill, status);
    case 'supervisor':
      return killSupervisor(drill, status);
    case 'rolling':
      return operate(drill, ['restart']);
    case 'scale': {
      const { length } = status.nodes;
      return operate(drill, ['scale', String(length + 1)], ['scale', String(length)]);
    }
    case 'drain': {
      const id = drawNodes(drill, status, 1)[0]?.id ?? '';
      return operate(drill, ['drain', id], ['undrain', id]).then(() => ({ victims: [id] }));
    }
    case 'move':
      return move(drill, status);
    case 'canary': {
      const start = ['canary', 'start', drill.cluster.app, '--name', 'canary', '--share', '20'];
      return operate(drill, start, ['canary', 'recall', 'canary']);
    }
    case 'deploy':
      return deploy(drill);
    default:
      return unreachable(kind);
  }
}

const addressOf = ({ id, incarnation }: NodeStatus): string => `${id}.${incarnation}`;
const nodeOf = (status: Status, id: string): NodeStatus | undefined => status.nodes.find((node) => node.id === id);

type RunningNode = NodeStatus & { readonly pid: number };

/** Picks running nodes, mostly avoiding those hit last: their restart backoff of up to 5 s would dominate the drill's time. */
function drawNodes({ random, recent }: FaultContext, { nodes }: Status, count: number): readonly RunningNode[] {
  const running = nodes.filter((node): node is RunningNode => node.pid !== null);
  const rested = running.filter(({ id }) => !recent.includes(id));
  const left = rested.length >= count && random.isBelow(restedShare) ? rested : running;
  const drawn: RunningNode[] = [];
  while (drawn.length < count && left.length > 0) drawn.push(...left.splice(random.whole(0, left.length - 1), 1));
  recent.push(...drawn.map(({ id }) => id));
  while (recent.length > running.length / 2) recent.shift();
  return drawn;
}

async function kill(drill: FaultContext, status: Status, count: number): Promise<InjectedFault> {
  const victims = drawNodes(drill, status, count);
  const addresses = victims.map(addressOf);
  const ids = victims.map(({ id }) => id);
  await sleep(drill.uptimes.restMs(ids, performance.now()));
  const outage = drill.outages.begin(addresses, performance.now());
  const signalAt = Date.now();
  for (const { pid } of victims) process.kill(pid, 'SIGKILL');
  drill.load.nudge(addresses, nudged);
  return { victims: addresses, gone: victims.map(({ pid }) => pid), outage, signalAt };
}

/** Creates a session only to learn which node the fault will hit. */
async function signIn({ context }: FaultContext): Promise<DrillSession> {
  await waitUntil(() => context.registry.hasRoom(performance.now()));
  const visit = new DrillSession(context, `x${randomBytes(6).toString('hex')}`, 1);
  await visit.login();
  return visit;
}

/** The path is unique, because a route that crashed a node is refused for a while. */
function askForFault({ context }: FaultContext, visit: DrillSession, name: string) {
  const path = `/${context.endpoint}/${name.replace('?', `/${randomBytes(6).toString('hex')}?`)}`;
  return context.client.ask({ method: 'GET', path, cookie: visit.cookie });
}

async function crash(drill: FaultContext, status: Status, ways: readonly string[]): Promise<InjectedFault> {
  const visit = await signIn(drill);
  const victims = visit.by === null ? [] : [visit.by];
  const outage = drill.outages.begin(victims, performance.now());
  const way = drill.random.pick(ways) ?? 'exit?';
  const response = askForFault(drill, visit, way);
  drill.load.nudge(victims, nudged);
  const reply = await response;
  if (!visit.isOver) drill.load.retireSuspect(visit);
  // Any failure outcome is correct here, but a success is not.
  if (reply.kind !== 'answer' || reply.outcome === null)
    drill.context.counters.addNote(`${way} ${JSON.stringify(reply)}`);
  const wasRun = reply.kind !== 'answer' || reply.outcome !== 'not-executed';
  const gone = status.nodes
    .filter((node) => wasRun && victims.includes(addressOf(node)))
    .flatMap(({ pid }) => pid ?? []);
  return { victims, gone, outage };
}

async function block(drill: FaultContext): Promise<InjectedFault> {
  const visit = await signIn(drill);
  const ms = drill.random.whole(blockMs.least, blockMs.most);
  const reply = await askForFault(drill, visit, `block?ms=${ms}`);
  if (reply.kind !== 'answer' || reply.status !== 200) {
    drill.context.counters.failedIdempotent += 1;
    drill.context.counters.addNote(`block for ${ms} ms: ${JSON.stringify(reply)}`);
  }
  if (!visit.isOver) await visit.logout();
  return { victims: visit.by === null ? [] : [visit.by] };
}

async function pause(drill: FaultContext, status: Status): Promise<InjectedFault> {
  const victims = drawNodes(drill, status, 1);
  const addresses = victims.map(addressOf);
  for (const { pid } of victims) process.kill(pid, 'SIGSTOP');
  await sleep(drill.random.whole(pauseMs.least, pauseMs.most));
  // The cluster must tolerate this pause, so a missing process was wrongly declared hung.
  for (const { pid } of victims) process.kill(pid, 'SIGCONT');
  return { victims: addresses };
}

async function hang(drill: FaultContext, status: Status): Promise<InjectedFault> {
  const victims = drawNodes(drill, status, 1);
  const addresses = victims.map(addressOf);
  const outage = drill.outages.begin(addresses, performance.now());
  for (const { pid } of victims) process.kill(pid, 'SIGSTOP');
  drill.load.nudge(addresses, nudged);
  const isThere = async (): Promise<boolean> => {
    const { nodes } = await drill.cluster.status();
    return victims.some(({ pid }) => nodes.some((node) => node.pid === pid));
  };
  if (!(await waitUntil(async () => !(await isThere()), hangMs))) {
    for (const { id } of victims) {
      drill.context.counters.addNote(
        `${id} is still there after ${hangMs / 1000} s: ${drill.cluster.lastHealthMessage(id)}`,
      );
    }
  }
  // As a rule the cluster has killed the process by now.
  for (const { pid } of victims) sendSignal(pid, 'SIGCONT');
  return { victims: addresses, outage };
}

async function killBalancer(drill: FaultContext, { balancers }: Status): Promise<InjectedFault> {
  const victim = drill.random.pick(balancers.filter(({ pid }) => pid !== null));
  const pid = victim?.pid ?? null;
  if (victim === null || pid === null) return {};
  const outage = drill.outages.beginAtBalancer(performance.now());
  process.kill(pid, 'SIGKILL');
  return { victims: [victim.id], gone: [pid], outage, otherKills: 1 };
}

/** Traffic continues without a supervisor, but users of a worker that dies meanwhile wait for the next supervisor. */
async function killSupervisor(drill: FaultContext, status: Status): Promise<InjectedFault> {
  await drill.cluster.killSupervisor();
  const victims = drill.random.isBelow(0.5) ? drawNodes(drill, status, 1) : [];
  const addresses = victims.map(addressOf);
  await sleep(drill.random.whole(alone.least, alone.most));
  const outage = drill.outages.begin(victims.length === 0 ? null : addresses, performance.now());
  for (const { pid } of victims) process.kill(pid, 'SIGKILL');
  drill.load.nudge(addresses, nudged);
  await drill.cluster.start();
  return { victims: addresses, gone: victims.map(({ pid }) => pid), outage, otherKills: 1 };
}

/** Checks that a moved user is served by the target node with an intact session. Rejects with LIMPET_DRILL. */
async function move(drill: FaultContext, status: Status): Promise<InjectedFault> {
  const visit = await signIn(drill);
  const [target] = drawNodes(drill, status, 1);
  const { cookie } = visit;
  if (target === undefined || cookie === null) {
    return {};
  }
  await drill.cluster.command(['move', cookie, '--to', target.id]);
  await visit.do({ kind: 'read' });
  if (visit.by !== addressOf(target)) {
    throw new LimpetError('LIMPET_DRILL', { why: `a user was moved to ${target.id}, but ${visit.by} answered` });
  }
  await visit.logout();
  return {};
}

/** Users stay on the old version until a page load, the end of its time, or a rollback moves them. */
async function deploy({ cluster, context, random }: FaultContext): Promise<InjectedFault> {
  const rollsBack = random.isBelow(0.5);
  context.client.isBrowser = true;
  await cluster.command(['deploy', cluster.app, '--over', '1s', '--keep-old', rollsBack ? '1h' : '3s']);
  if (rollsBack) await cluster.command(['rollback']);
  if (!(await waitUntil(async () => (await cluster.status()).versions.length === 1, keptMsMax)))
    throw new LimpetError('LIMPET_DRILL', { why: `the old version has not ended within ${keptMsMax / 1000} s` });
  context.client.isBrowser = false;
  return {};
}

/** Runs operator commands in order. Rejects with LIMPET_DRILL if one fails. */
async function operate({ cluster }: FaultContext, ...commands: readonly (readonly string[])[]): Promise<InjectedFault> {
  for (const command of commands) await cluster.command(command);
  return {};
}
