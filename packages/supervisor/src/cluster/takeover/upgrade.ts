import { setTimeout as sleep } from 'node:timers/promises';
import { failureTime, type NodeId, verdicts } from '@limpet/core';
import { type Audience, badCommand, because, ownReason, type Reason } from '../../base/events.ts';
import { reasonOf } from '../../base/files.ts';
import { runTrial } from '../../processes/trial.ts';
import { operationTickMs } from '../../rules/operations/machine.ts';
import { describeRuntime, ownRuntime } from '../../run-directory/process-table.ts';
import { type ClusterContext, isEnding, type UpgradeState } from '../context.ts';
import { restartFrom } from '../operations.ts';
import { withNewEnvironment } from '../reload.ts';
import { describeCluster, type Status } from '../status.ts';
import { describeCut } from '../stop.ts';
import { reportOperation } from '../view-change.ts';
import { welcomeBalancers } from '../welcome.ts';

/*
 * The second half of `limpet upgrade`. This supervisor has taken the cluster over, and starts each process with its own Limpet and Node.
 * So it only has to replace them all. Nothing is stored: the command begins every upgrade with a new supervisor.
 */

/** How long a balancer may take to send its pins. */
const pinsMs = failureTime(3_000);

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

const findOwnUnfinished = (cluster: ClusterContext): string | null =>
  findUnfinished(describeCluster(cluster, 'text'), cluster.test !== null);

/** Begins to replace the balancers, and then the workers. The status shows the progress. Throws LIMPET_BAD_COMMAND. */
export function beginUpgrade(cluster: ClusterContext): void {
  if (cluster.phase !== 'ready') throw badCommand('the cluster is starting or stopping');
  if (cluster.upgrade !== null) throw badCommand('another limpet upgrade has begun');
  const unfinished = findOwnUnfinished(cluster);
  if (unfinished !== null) throw badCommand(unfinished);
  const to = describeRuntime(ownRuntime);
  const inherited = cluster.inheritance?.orphans.living.flatMap(({ runtime }) => runtime ?? []) ?? [];
  const from = inherited.map(describeRuntime).find((one) => one !== to) ?? to;
  const enter = (step: UpgradeState['step'], message: string): void => {
    cluster.upgrade = { from, to, step };
    reportOperation(cluster, null, 'upgrade', `upgrade: ${message}`);
  };
  enter('balancers', `the supervisor runs ${to}, and replaces the processes of ${from}`);
  void replaceAll(cluster, enter)
    .catch((error: unknown) => ownReason(reasonOf(error)))
    .then((failure) => {
      if (isEnding(cluster) || cluster.upgrade === null) return;
      if (failure === null) return enter('done', `all processes run ${to}`);
      cluster.upgrade = { ...cluster.upgrade, failure };
      cluster.warn(`the upgrade has stopped: ${failure.open}`);
    });
}

/** Resolves when the last old process has ended, or with the reason why the upgrade stops. */
async function replaceAll(
  cluster: ClusterContext,
  enter: (step: UpgradeState['step'], message: string) => void,
): Promise<Reason | null> {
  const { balancers, control, options } = cluster;
  // A balancer sends its pins at a supervisor's welcome, so they are all here when it has answered.
  await Promise.all(control.of('balancer').map((peer) => control.ask(peer, { kind: 'probe' }, pinsMs)));
  cluster.stop.forgetCut();
  for (const slot of balancers.slots.slice(0, options.balancers)) {
    const replaced = balancers.replace(slot);
    welcomeBalancers(cluster);
    const why = await replaced;
    if (why === null) continue;
    welcomeBalancers(cluster);
    return ownReason(`a new ${slot.name} does not start: ${why}`);
  }
  enter('requests', 'the new balancers accept, and the old ones finish their requests');
  // The workers stay meanwhile, because --drain-time may give these requests less time than --stop-timeout.
  await until(cluster, () => !balancers.isReplacing && balancers.surplus.length === 0);
  welcomeBalancers(cluster);
  const cut = describeCut(cluster);
  if (cut !== null) cluster.warn(cut);
  if (options.app === null || isEnding(cluster)) return null;

  const [only, ...others] = cluster.state.ring.filter((node) => cluster.desired.main.nodes.includes(node));
  if (only !== undefined && others.length === 0 && findOwnUnfinished(cluster) === null) {
    enter('trial', `${only} is the only node that serves, so the app has to start in a trial first`);
    const failure = await tryApp(cluster, only);
    if (failure !== null) return failure;
  }
  const unfinished = findOwnUnfinished(cluster);
  if (unfinished !== null) return ownReason(unfinished);
  enter('workers', 'the nodes restart one at a time');
  return await replaceWorkers(cluster);
}

/** The only worker ends before the next one starts, so an app that does not start would take the site down. */
async function tryApp(
  { operations, environment, desired, port }: ClusterContext,
  node: NodeId,
): Promise<Reason | null> {
  const trial = new AbortController();
  operations.trial = trial;
  const result = await runTrial(environment, { version: desired.main, node, publicPort: port.number }, trial.signal);
  // Ends what the trial has left.
  trial.abort();
  if (!('failure' in result)) return null;
  const { text, open } = because('the app does not start in a trial', result.failure);
  const remedy = `. ${node} was not stopped. If the fault is only in the trial, finish with limpet restart --no-trial`;
  return { text: text + remedy, open: open + remedy };
}

async function replaceWorkers(cluster: ClusterContext): Promise<Reason | null> {
  const old = cluster.workers.processes;
  // The link may point to a release that a rollback has withdrawn.
  await withNewEnvironment(cluster, true, () => restartFrom(cluster, undefined, null, {}));
  const verdict = verdicts.restart(null);
  const findFailure = (audience: Audience): string | null => verdict.failure(describeCluster(cluster, audience));
  const isDone = (): boolean => old.every(({ dead }) => dead) && verdict.isDone(describeCluster(cluster, 'text'));
  await until(cluster, () => findFailure('text') !== null || isDone());
  const [text, open] = [findFailure('text'), findFailure('open')];
  return text === null || open === null ? null : { text, open };
}

/** Resolves when the condition holds, or the cluster ends. */
async function until(cluster: ClusterContext, isMet: () => boolean): Promise<void> {
  while (!isEnding(cluster) && !isMet()) await sleep(operationTickMs);
}
