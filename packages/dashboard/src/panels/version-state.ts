import type { Status, VersionStatus } from '@limpet/supervisor';
import { formatPercent, formatTime, namesOf } from '../style/format.ts';

type RolloutStage = NonNullable<NonNullable<Status['rollout']>['stage']>;

/** A deploy that keeps the old version moves no users. */
export const isWatched = ({ versions, rollout }: Status): boolean =>
  rollout?.isWatched === true ||
  versions.some(({ name, keptUntilMs }) => name === rollout?.from && keptUntilMs !== null);

const isRollback = ({ rollout, lastRecall }: Status): boolean =>
  rollout !== null && rollout.from === lastRecall?.version;

export function mayRecall({ name, share, keptUntilMs }: VersionStatus, status: Status): boolean {
  const { rollout } = status;
  if (status.stopping || keptUntilMs !== null || isRollback(status)) return false;
  if (rollout === null) return share !== null;
  return rollout.to === name && (share !== null || rollout.stage !== undefined || isWatched(status));
}

export function describeVersion(version: VersionStatus, status: Status): string {
  const role = roleOf(version, status);
  return version.nodes.length === 0 ? role : `${role}, on ${namesOf(version.nodes, 'node')}`;
}

function roleOf({ name, share, nodes, keptUntilMs }: VersionStatus, status: Status): string {
  const { rollout } = status;
  if (rollout?.stage !== undefined && (rollout.from === name || rollout.to === name)) {
    const { from, to, stage } = rollout;
    const ended = isRollback(status) ? 'recalled' : `ended, and starts again if ${to} is recalled`;
    const roles: Record<RolloutStage, { readonly from: string; readonly to: string }> = {
      trial: { from: 'main', to: 'on trial' },
      stop: { from: 'finishing its requests', to: `starts when ${from} has ended` },
      start: { from: ended, to: 'starting' },
      watch: { from: ended, to: 'monitored for errors' },
    };
    return roles[stage][name === from ? 'from' : 'to'];
  }
  if (nodes.length === 0) return 'being removed';
  if (keptUntilMs !== null) return `kept for open pages until ${formatTime(keptUntilMs)}`;
  if (rollout?.from === name)
    return rollout.isWatched
      ? `kept while ${rollout.to} is watched`
      : `serves until its users have moved to ${rollout.to}`;
  return share === null ? 'main' : 'new';
}

/** The last recall, and a deploy that has succeeded since. The latest comes first. A running test replaces them. */
export function describeOutcomes({ lastRecall, lastDeploy, testing }: Status): readonly string[] {
  if (testing !== undefined) return [`${testing} is being tested, and gets no users yet.`];
  const deploy =
    lastDeploy === undefined ? [] : [`${lastDeploy.version} was deployed at ${formatTime(lastDeploy.at)}.`];
  if (lastRecall === null) return deploy;
  const { version, hasFailedTest, why, at } = lastRecall;
  const recall = `${version} was ${hasFailedTest ? 'not deployed' : 'recalled'} at ${formatTime(at)} (${why}).`;
  return (lastDeploy?.at ?? 0) < at ? [recall] : [...deploy, recall];
}

type SharedVersion = Pick<VersionStatus, 'share'>;

/** The version's percentage of the new users. `serving`: the versions that can get users. The first of them gets the rest. */
export function describeShare(version: SharedVersion, serving: readonly SharedVersion[]): string {
  if (!serving.includes(version)) return version.share ? `0 % (${version.share} % not served)` : '0 %';
  const rest = serving.slice(1).reduce((left, { share }) => left - (share ?? 0), 100);
  return formatPercent(version === serving[0] ? rest : (version.share ?? 0));
}
