import { versionAt } from '../base/desired-state.ts';
import type { WorkerProcess } from '../processes/worker-process.ts';
import { failsToStart } from '../rules/operations/nodes.ts';
import { instanceOrderOf } from '../rules/operations/starts.ts';
import { type ClusterWith, isEnding } from './context.ts';
import { reportOperation } from './view-change.ts';

// What an app does once, at its start, only a restart can make it do again. Limpet cannot see whether the app needs that, so it says so.

/** The restarts that the app may need, each with its cause and its command. */
export const findRestartAdvice = (cluster: ClusterWith<'workers'>): readonly string[] =>
  [adviseOnInstanceZero(cluster), adviseOnFormerServers(cluster)].filter((line) => line !== null);

/** Logs the advice on `NODE_APP_INSTANCE` when it changes. */
export function reportInstanceZero(cluster: ClusterWith<'workers' | 'instanceAdvice'>): void {
  const advice = adviseOnInstanceZero(cluster);
  if (advice !== null && advice !== cluster.instanceAdvice) reportOperation(cluster, null, 'version', advice);
  cluster.instanceAdvice = advice;
}

/** Null if exactly one worker has started with 0, and while an operation or a start is about to change that. */
function adviseOnInstanceZero(cluster: ClusterWith<'workers'>): string | null {
  const { workers, state, desired } = cluster;
  const { rollout, restarts } = desired.now;
  const holder = state.findSlot(instanceOrderOf(state)[0] ?? '');
  if (holder === undefined || rollout !== null || restarts.length > 0 || isEnding(cluster)) return null;
  const isFailing = failsToStart(holder);
  const running = workers.all.filter(({ slot, readyAt }) => readyAt !== null && desired.wants(slot.id));
  // A worker reports no number if its app does not read the variable.
  if (running.length === 0 || running.some(({ startInstance }) => startInstance === null)) return null;
  if (!isFailing && !running.some(({ slot }) => slot === holder)) return null;
  const zeros = running.filter(({ startInstance }) => startInstance === 0);
  const surplus = zeros.filter(({ slot }) => slot !== holder);
  const job = 'a job that the app starts only in that case';
  if (zeros.length === 0) {
    const remedy = isFailing
      ? `It runs again when ${holder.id} starts`
      : `To start it, run limpet restart ${holder.id}`;
    return `no running worker has started with NODE_APP_INSTANCE 0, so ${job} does not run. ${remedy}`;
  }
  if (zeros.length === 1) return null;
  const twice = `the workers of ${namesOf(zeros)} have each started with NODE_APP_INSTANCE 0, so ${job} runs in each of them`;
  const old = surplus.map(({ slot }) => versionAt(desired.now, slot.id)).find(({ kept }) => kept !== undefined);
  if (old !== undefined)
    return `${twice} for as long as ${old.name} is kept. An app that reads the variable each time the job is due runs it once`;
  const commands = surplus
    .slice(zeros.length === surplus.length ? 1 : 0)
    .map(({ slot }) => `limpet restart ${slot.id}`);
  return `${twice}. To run it only once, run ${commands.join(' and ')}`;
}

/** Call when the app has closed its server in this worker, or has replaced it with another. */
export function markFormerServers(cluster: ClusterWith<'workers'>, worker: WorkerProcess): void {
  if (worker.server === 'replaced') return;
  worker.server = 'replaced';
  const others = cluster.workers.all.filter(
    (other) =>
      other.slot.version.name === worker.slot.version.name && other.readyAt !== null && other.server === 'first',
  );
  for (const other of others) other.server = 'former';
  const advice = adviseOnFormerServers(cluster);
  if (others.length > 0 && advice !== null) cluster.warn(advice);
}

function adviseOnFormerServers({ workers }: ClusterWith<'workers'>): string | null {
  const former = workers.all.filter(({ server, state }) => server === 'former' && !state.leaving);
  if (former.length === 0) return null;
  return `the app has closed or replaced its server in one node, but not in ${namesOf(former)}. If it has finished its setup, users still get the setup page there, and could send it again. In that case, run limpet restart now`;
}

const namesOf = (workers: readonly WorkerProcess[]): string => workers.map(({ slot }) => slot.id).join(', ');
