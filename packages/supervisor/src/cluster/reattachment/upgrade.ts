import { setTimeout as sleep } from 'node:timers/promises';
import { failureTime, messageOf, verdicts } from '@limpet/core';
import { type Audience, badCommand, ownReason, type Reason } from '../../base/events.ts';
import type { RunningChild } from '../../processes/running-child.ts';
import { operationTickMs } from '../../rules/operations/machine.ts';
import { describeRuntime, ownRuntime } from '../../run-directory/process-table.ts';
import { type ClusterWith, isEnding, refuseDuringStop, type UpgradeState } from '../context.ts';
import { restartFrom } from '../operations.ts';
import { type ReloadContext, withNewEnvironment } from '../reload.ts';
import { describeCluster, type Status, type StatusContext } from '../status.ts';
import { describeCut } from '../stop.ts';
import { checkModules } from '../versions/check-modules.ts';
import { reportOperation } from '../view-change.ts';
import { welcomeBalancers } from '../welcome.ts';

/*
 * The second half of `limpet upgrade`. This supervisor has taken the cluster over, and starts each process with its own Limpet and Node.
 * So it only has to replace them all. Nothing is stored: the command begins every upgrade with a new supervisor.
 */

export type ReplacementContext = ReloadContext & StatusContext & ClusterWith<'test' | 'inheritance'>;

/** How long a balancer may take to send its pins. */
const pinsMs = failureTime(3_000);
const repairCheckMs = 250;
/** An app could print the line about cut requests too. */
const warningsMax = 100;

type EnterStep = (step: UpgradeState['step'], message: string) => void;

/** What the operator has to finish before an upgrade, or null. A version that is only kept for open pages is no obstacle. */
export function findUnfinished(
  { rollout, versions }: Pick<Status, 'rollout' | 'versions'>,
  isTesting: boolean,
): string | null {
  if (isTesting) return 'a new version is being tested: wait until its deploy has ended';
  if (rollout !== null)
    return `users are moving from ${rollout.from} to ${rollout.to}: wait until that deploy or rollback has ended`;
  const canary = versions.slice(1).find(({ keptUntilMs }) => keptUntilMs === null)?.name;
  return canary === undefined
    ? null
    : `the canary ${canary} runs: first run limpet canary promote ${canary}, or limpet canary recall ${canary}`;
}

const findOwnUnfinished = (cluster: ReplacementContext): string | null =>
  findUnfinished(describeCluster(cluster, 'text'), cluster.test !== null);

/**
 * A file that the workers have loaded, that has changed since, and that has not been written again since a version failed its test or was
 * rolled back. Only the supervisor that has seen that failure knows it.
 */
export async function findRefusedFile(cluster: ClusterWith<'control'>): Promise<string | null> {
  const { lastRecall } = cluster.state;
  if (lastRecall === null || lastRecall.isOverruled) return null;
  const replies = await checkModules(cluster, cluster.desired.main.nodes);
  return replies.find((reply) => reply?.file && (reply.writtenSinceMs ?? 0) <= lastRecall.atMs)?.file ?? null;
}

const isStopping = (cluster: ReplacementContext): boolean => isEnding(cluster) || cluster.stop.hasBegun;

/** Tells the log, and the command that follows the upgrade. */
function warn(cluster: ReplacementContext, warning: Reason): void {
  const { upgrade } = cluster;
  if (upgrade === null || upgrade.warnings.length >= warningsMax) return;
  cluster.upgrade = { ...upgrade, warnings: [...upgrade.warnings, warning] };
  cluster.warn(warning.open);
}

/** Begins to replace the balancers, and then the workers. The status shows the progress. Throws LIMPET_BAD_COMMAND. */
export function beginUpgrade(cluster: ReplacementContext): void {
  if (cluster.phase !== 'ready') throw badCommand('the cluster is starting or stopping');
  refuseDuringStop(cluster);
  if (cluster.upgrade !== null) throw badCommand('another limpet upgrade has begun');
  const unfinished = findOwnUnfinished(cluster);
  if (unfinished !== null) throw badCommand(unfinished);
  const to = describeRuntime(ownRuntime);
  const inherited = cluster.inheritance?.orphans.living.flatMap(({ runtime }) => runtime ?? []) ?? [];
  const from = inherited.map(describeRuntime).find((one) => one !== to) ?? to;
  const enter: EnterStep = (step, message) => {
    cluster.upgrade = { from, to, step, warnings: cluster.upgrade?.warnings ?? [] };
    reportOperation(cluster, null, 'upgrade', `upgrade: ${message}`);
  };
  enter('balancers', `the supervisor runs ${to}, and replaces the processes of ${from}`);
  const old = [...cluster.balancers.processes, ...cluster.workers.processes];
  const finish = (): void => enter('done', `all processes run ${to}`);
  void replaceAll(cluster, enter)
    .catch((error: unknown) => ownReason(messageOf(error)))
    .then((failure) => {
      if (isStopping(cluster) || cluster.upgrade === null) return;
      if (failure === null) return finish();
      cluster.upgrade = { ...cluster.upgrade, failure };
      cluster.warn(`the upgrade has stopped: ${failure.open}`);
      whenRepaired(cluster, old, finish);
    });
}

/** A restart or a deploy may replace the processes that a failed upgrade has left. */
function whenRepaired(cluster: ReplacementContext, old: readonly RunningChild[], finish: () => void): void {
  const { desired, state, environment } = cluster;
  const stop = environment.pace.every(repairCheckMs, () => {
    const isWhole = desired.main.nodes.every((node) => !desired.wants(node) || state.ring.includes(node));
    if (!isWhole || !old.every(({ dead }) => dead)) return;
    stop();
    finish();
  });
}

/** Resolves when the last old process has ended, or with the reason why the upgrade stops. */
async function replaceAll(cluster: ReplacementContext, enter: EnterStep): Promise<Reason | null> {
  const { balancers, control, options } = cluster;
  // A balancer sends its pins at a supervisor's welcome, so they are all here when it has answered.
  await Promise.all(control.of('balancer').map((peer) => control.ask(peer, { kind: 'probe' }, pinsMs)));
  await warnOfEdits(cluster);
  cluster.stop.forgetCut();
  for (const slot of balancers.slots.slice(0, options.balancers)) {
    if (isStopping(cluster)) break;
    const replaced = balancers.replace(slot);
    welcomeBalancers(cluster);
    const why = await replaced;
    if (why === null) continue;
    welcomeBalancers(cluster);
    return ownReason(`a new ${slot.name} does not start: ${why}`);
  }
  enter('requests', 'the new balancers are accepting connections, and the old ones are finishing their requests');
  // The workers stay meanwhile, because --drain-time may give these requests less time than --stop-timeout.
  await until(cluster, () => !balancers.isReplacing && balancers.surplus.length === 0);
  welcomeBalancers(cluster);
  const cut = describeCut(cluster);
  if (cut !== null) warn(cluster, ownReason(cut));
  if (options.app === null || isStopping(cluster)) return null;
  const unfinished = findOwnUnfinished(cluster);
  if (unfinished !== null) return ownReason(unfinished);
  return await replaceWorkers(cluster, enter);
}

/** A node keeps its release, but an app may have been edited in place. */
async function warnOfEdits(cluster: ReplacementContext): Promise<void> {
  const file = (await checkModules(cluster, cluster.desired.main.nodes)).find((reply) => reply?.file)?.file;
  if (!file) return;
  const effect = 'has changed since the workers started, and the new workers run the app as it is on disk now';
  warn(cluster, { text: `${file} ${effect}`, open: `the app's code ${effect}` });
}

async function replaceWorkers(cluster: ReplacementContext, enter: EnterStep): Promise<Reason | null> {
  const old = cluster.workers.processes;
  cluster.workers.onCut = (node, text) => {
    if (cluster.upgrade?.step === 'workers')
      warn(cluster, { text: `${node}: ${text}`, open: `${node} has aborted requests (--drain-time)` });
  };
  // The link may point to a release that a rollback has withdrawn.
  await withNewEnvironment(cluster, true, () => restartFrom(cluster, undefined, null, { needsTrial: true }));
  const verdict = verdicts.restart(null);
  const findFailure = (audience: Audience): string | null => verdict.failure(describeCluster(cluster, audience));
  if (cluster.state.trialOwner !== null) enter('trial', 'the restart of the only node begins with a trial');
  await until(cluster, () => cluster.state.trialOwner === null);
  if (findFailure('text') === null) enter('workers', 'the nodes restart one at a time');
  const isDone = (): boolean =>
    old.every(({ dead }) => dead) && !cluster.jobs.isStopping && verdict.isDone(describeCluster(cluster, 'text'));
  await until(cluster, () => findFailure('text') !== null || isDone());
  const [text, open] = [findFailure('text'), findFailure('open')];
  return text === null || open === null ? null : { text, open };
}

/** Resolves when the condition holds, or the cluster ends. */
async function until(cluster: ReplacementContext, isMet: () => boolean): Promise<void> {
  while (!isEnding(cluster) && !isMet()) await sleep(operationTickMs);
}
