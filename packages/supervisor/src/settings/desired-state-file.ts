import type { ReleaseLink } from '@limpet/config';
import { isVersionName, type NodeId, parseNodeId, type Weights } from '@limpet/core';
import {
  type AppProgram,
  type AppVersion,
  type DesiredState,
  type RestartRequest,
  type Rollout,
  type StopFirstRollout,
  type SwitchRollout,
  stopFirstStages,
  versionsMax,
} from '../base/desired-state.ts';
import { readJson, saveJson } from '../base/files.ts';

// The desired state as it is stored. There, and in the response to a deploy, a version slot is called `arm`.

type StoredVersion = Omit<AppVersion, 'versionSlot' | 'kept'> & {
  readonly arm: number;
  readonly kept?: { readonly untilMs: number; readonly arms: readonly number[] };
};

export const toStoredVersion = <More>({ name, versionSlot, kept, ...rest }: AppVersion & More) => ({
  name,
  arm: versionSlot,
  ...rest,
  ...(kept && { kept: { untilMs: kept.untilMs, arms: kept.versionSlots } }),
});

/** In the file, a changeover has `watchMs`, which is null for a rollback. */
function toStoredRollout(rollout: Rollout): object {
  if (rollout.kind !== 'changeover') return { ...rollout, kind: undefined };
  const { kind: _, isRollback, ...course } = rollout;
  return { ...course, watchMs: isRollback ? null : 0 };
}

export function writeDesiredState(path: string, desired: DesiredState, warn: (why: string) => void): void {
  const { versions, rollout, lastVersionSlot, ...rest } = desired;
  const stored = {
    versions: versions.map(toStoredVersion),
    rollout: rollout && toStoredRollout(rollout),
    lastArm: lastVersionSlot,
    ...rest,
  };
  saveJson(
    path,
    stored,
    'the desired state of the nodes cannot be saved, so a later supervisor will not restore it',
    warn,
  );
}

/** The file's content, null when there is none that can be read. */
export function readDesiredState(path: string): DesiredState | null {
  const content = readJson(path);
  if (typeof content !== 'object' || content === null) return null;
  const { versions, rollout, weights, drained, restarts, lastArm, recalls, isDeployed, withdrawn } = content as {
    readonly [key in keyof DesiredState | 'lastArm']?: unknown;
  };
  if (!Array.isArray(versions) || !Array.isArray(drained) || !Array.isArray(restarts)) return null;
  const [main, ...others] = versions.flatMap((version) => readVersion(version) ?? []);
  if (main === undefined) return null;
  const known = [main, ...others] as const;
  return {
    versions: known,
    rollout: rolloutOf(rollout, known),
    weights: weightsOf(weights),
    drained: drained.flatMap(nodeOf),
    restarts: restarts.flatMap(restartOf),
    lastVersionSlot: Number.isInteger(lastArm) ? Number(lastArm) : main.versionSlot,
    ...(recalls !== undefined && { recalls: recallsOf(recalls) }),
    ...(isDeployed === true && { isDeployed }),
    ...(typeof withdrawn === 'string' && { withdrawn }),
  };
}

function nodeOf(name: unknown): readonly NodeId[] {
  const node = typeof name === 'string' ? parseNodeId(name) : null;
  return node === null ? [] : [node];
}

function restartOf(value: unknown): readonly RestartRequest[] {
  const { node: name, incarnation, folder } = Object(value) as { readonly [key in keyof RestartRequest]?: unknown };
  const pinned = typeof folder === 'string' && { folder };
  return nodeOf(name).flatMap((node) => (typeof incarnation === 'number' ? [{ node, incarnation, ...pinned }] : []));
}

const recallsOf = (value: unknown): NonNullable<DesiredState['recalls']> =>
  Object.fromEntries(Object.entries<number>(Object(value)).filter(([, atMs]) => Number.isFinite(atMs)));

function weightsOf(value: unknown): Weights {
  const isWeight = ([node, weight]: readonly [string, unknown]) => parseNodeId(node) !== null && Number(weight) > 0;
  return Object.fromEntries(
    Object.entries(Object(value))
      .filter(isWeight)
      .map(([node, weight]) => [node, Number(weight)]),
  );
}

/** The file has no `kind`: there, `keepMs` marks a switch, `watchMs` a changeover, and `stage` a stop-first. */
function rolloutOf(value: unknown, versions: readonly AppVersion[]): Rollout | null {
  const {
    from,
    to,
    overMs,
    sinceMs,
    part,
    keepMs,
    watchMs,
    stage: named,
    isRollback,
  } = Object(value) as {
    readonly [key in keyof SwitchRollout | 'watchMs' | keyof StopFirstRollout]?: unknown;
  };
  const isVersion = (name: unknown): name is string => versions.some((version) => version.name === name);
  if (!isVersion(from) || !isVersion(to) || typeof overMs !== 'number' || typeof part !== 'number') return null;
  const course = { from, to, overMs, sinceMs: typeof sinceMs === 'number' ? sinceMs : null, part };
  const stage = stopFirstStages.find((one) => one === named);
  if (stage !== undefined) return { kind: 'stop-first', ...course, stage, isRollback: isRollback === true };
  if (typeof watchMs === 'number' || watchMs === null)
    return { kind: 'changeover', ...course, isRollback: watchMs === null };
  return typeof keepMs === 'number' ? { kind: 'switch', ...course, keepMs } : { kind: 'move', ...course };
}

/** Validates parsed JSON; null if it is invalid. */
function readVersion(value: unknown): AppVersion | null {
  const {
    name,
    arm: versionSlot,
    program,
    nodes,
    share,
    errorsMax,
    isErrorsDefault,
    folder,
    awaitsLink,
    kept,
  } = Object(value) as {
    readonly [key in keyof StoredVersion]?: unknown;
  };
  if (typeof name !== 'string' || !isVersionName(name) || !Array.isArray(nodes) || typeof share !== 'number')
    return null;
  if (!Number.isInteger(versionSlot) || Number(versionSlot) < 0 || Number(versionSlot) >= versionsMax) return null;
  const bound = typeof errorsMax === 'number' ? errorsMax : null;
  return {
    name,
    versionSlot: Number(versionSlot),
    program: readProgram(program),
    nodes: nodes.flatMap(nodeOf),
    share,
    errorsMax: bound,
    ...(isErrorsDefault === true && { isErrorsDefault }),
    ...(typeof folder === 'string' && { folder }),
    ...(awaitsLink === true && { awaitsLink }),
    ...readKept(kept),
  };
}

function readKept(value: unknown): Pick<AppVersion, 'kept'> {
  const { untilMs, arms: versionSlots } = Object(value) as { readonly [key in 'untilMs' | 'arms']?: unknown };
  return typeof untilMs === 'number' && Array.isArray(versionSlots)
    ? { kept: { untilMs, versionSlots: versionSlots.map(Number) } }
    : {};
}

/** Validates parsed JSON; null if it is invalid. */
export function readProgram(value: unknown): AppProgram | null {
  const {
    file,
    command,
    nodeArgs = [],
    args,
    env,
    cwd,
    envFiles,
    release,
    isOfConfig,
  } = Object(value) as { readonly [key in keyof AppProgram]?: unknown };
  if (typeof file !== 'string' || !Array.isArray(nodeArgs)) return null;
  const { link, folder } = Object(release) as { readonly [key in keyof ReleaseLink]?: unknown };
  const variables = Object.entries(Object(env)).map(([name, text]) => [name, String(text)]);
  return {
    file,
    ...(typeof command === 'string' && { command }),
    nodeArgs: nodeArgs.map(String),
    ...(Array.isArray(args) && args.length > 0 && { args: args.map(String) }),
    ...(variables.length > 0 && { env: Object.fromEntries(variables) }),
    ...(typeof cwd === 'string' && { cwd }),
    ...(Array.isArray(envFiles) && envFiles.length > 0 && { envFiles: envFiles.map(String) }),
    ...(typeof link === 'string' && typeof folder === 'string' && { release: { link, folder } }),
    ...(isOfConfig === true && { isOfConfig }),
  };
}
