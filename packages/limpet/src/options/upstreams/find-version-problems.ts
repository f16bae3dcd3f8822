import { mainVersion, noVersionRules, type PoolPlan, type Stickiness } from '@limpet/core';

/** Finds settings under which users would not keep their version, or a name would be ambiguous. */
export function findVersionProblems({
  name: pool,
  upstreams,
  stickiness,
  versions: { shares } = noVersionRules,
}: PoolPlan): readonly string[] {
  const names = new Set(upstreams.map(({ version = mainVersion }) => version));
  const shared = Object.keys(shares);
  const problems = shared
    .filter((version) => version === mainVersion || !names.has(version))
    .map((version) =>
      version === mainVersion
        ? `versions has a share for ${mainVersion}, which has whatever the others leave: leave it out`
        : `versions has a share for ${version}, and no upstream is of that version: give one "version: ${version}"`,
    );
  if (names.size > 1 && !names.has(mainVersion)) {
    const which = [...names].join(' and ');
    problems.push(
      `its upstreams are of versions ${which}, and none is for those who get no share: leave out the version of some`,
    );
  }
  if (names.size > 1) {
    for (const { name } of upstreams.filter((one) => names.has(one.name)))
      problems.push(`${name} is an upstream and a version: links and commands could not tell them apart`);
  }
  const forgetful = stickiness.find(isForgetful);
  if (shared.length > 0 && (forgetful !== undefined || stickiness.length === 0)) {
    const how = forgetful === undefined ? 'none' : forgetful.kind === 'ip' ? 'ip;idle=0' : forgetful.kind;
    problems.push(
      `versions has shares, and stickiness ${how} remembers nobody, so users would change their version with them: use insert, learn, route or ip, or name versions by header or cookie only`,
    );
  }
  return problems.map((problem) => `pool ${pool}: ${problem}`);
}

/** These methods hash with the current shares, so they cannot remember a user's version. */
const isForgetful = (way: Stickiness): boolean => way.kind === 'hash' || (way.kind === 'ip' && way.idleMs === null);
