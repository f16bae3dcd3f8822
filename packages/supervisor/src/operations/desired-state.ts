import { type NodeId, parseNodeId, type Weights } from '@limpet/core';
import { readJson, reasonOf, replaceFile } from '../base/files.ts';
import { type AppVersion, freeNodes, readVersion } from '../settings/app-version.ts';

/**
 * What the operator wants of the nodes; what is observed of them stands elsewhere. On disk as `wishes.json` of the run
 * directory, so that a supervisor that takes over goes on with it (P17); a full stop leaves it for `initialDesiredState`.
 */
export interface DesiredState {
  /** The first is the main one: it has whoever is sent to no other. */
  readonly versions: readonly [AppVersion, ...AppVersion[]];
  /** The users of one version on their way to another; null: all stay where they are. */
  readonly rollout: Rollout | null;
  /** Of nodes that are to have more or fewer users than others: 2 for twice as many. */
  readonly weights: Weights;
  /** In mode drain: outside the ring, and down once drained. */
  readonly drained: readonly NodeId[];
  /** To be started anew, one after the other: each until its incarnation is another one and in the ring. */
  readonly restarts: readonly RestartRequest[];
  /** The arm that was given last: they are given in turn, so that ids of a version long gone are not taken for a new one's. */
  readonly lastArm: number;
}

export interface RestartRequest {
  readonly node: NodeId;
  /** The one to be replaced. */
  readonly incarnation: number;
}

/** Once all have moved the nodes of `from` end, and it is no version any more. Both are names. */
export interface Rollout {
  readonly from: string;
  readonly to: string;
  /** In how many milliseconds they are to move. */
  readonly overMs: number;
  /** When the first left, in milliseconds since the epoch; null: nobody has yet. */
  readonly sinceMs: number | null;
  /** Which part of them should have left by now, 0 to 1. */
  readonly part: number;
}

/** One version on `nodes` nodes. `before`: of the last cluster here, whose sessions may come back. */
export function initialDesiredState(nodes: number, before: DesiredState | null): DesiredState {
  const arm = before?.versions[0].arm ?? 0;
  const main = { name: 'v1', arm, program: null, nodes: freeNodes([], nodes), share: 0, errorsMax: null };
  return { versions: [main], rollout: null, weights: {}, drained: [], restarts: [], lastArm: before?.lastArm ?? arm };
}

/** The file's content, null when there is none that can be read. */
export function readDesiredState(path: string): DesiredState | null {
  const content = readJson(path);
  if (typeof content !== 'object' || content === null) return null;
  const { versions, rollout, weights, drained, restarts, lastArm } = content as {
    readonly [key in keyof DesiredState]?: unknown;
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
    lastArm: Number.isInteger(lastArm) ? Number(lastArm) : main.arm,
  };
}

function nodeOf(name: unknown): readonly NodeId[] {
  const node = typeof name === 'string' ? parseNodeId(name) : null;
  return node === null ? [] : [node];
}

function restartOf(value: unknown): readonly RestartRequest[] {
  const { node: name, incarnation } = Object(value) as { readonly node?: unknown; readonly incarnation?: unknown };
  return nodeOf(name).flatMap((node) => (typeof incarnation === 'number' ? [{ node, incarnation }] : []));
}

function weightsOf(value: unknown): Weights {
  const isWeight = ([node, weight]: readonly [string, unknown]) => parseNodeId(node) !== null && Number(weight) > 0;
  return Object.fromEntries(
    Object.entries(Object(value))
      .filter(isWeight)
      .map(([node, weight]) => [node, Number(weight)]),
  );
}

function rolloutOf(value: unknown, versions: readonly AppVersion[]): Rollout | null {
  const { from, to, overMs, sinceMs, part } = Object(value) as { readonly [key in keyof Rollout]?: unknown };
  const isVersion = (name: unknown): name is string => versions.some((version) => version.name === name);
  if (!isVersion(from) || !isVersion(to) || typeof overMs !== 'number' || typeof part !== 'number') return null;
  return { from, to, overMs, sinceMs: typeof sinceMs === 'number' ? sinceMs : null, part };
}

/** Gives why it could not be written, else null. */
function writeDesiredState(path: string, desiredState: DesiredState): string | null {
  try {
    replaceFile(path, `${JSON.stringify(desiredState)}\n`, false);
    return null;
  } catch (error) {
    return `what was asked of the nodes cannot be written down, a later supervisor will not know of it: ${reasonOf(error)}`;
  }
}

/** Of all versions. */
export const nodesOf = ({ versions }: Pick<DesiredState, 'versions'>): readonly NodeId[] =>
  versions.flatMap(({ nodes }) => nodes);

/** The version that the node runs. For one that nobody wants any more: the one with this arm, else the main one. */
export const versionAt = ({ versions }: Pick<DesiredState, 'versions'>, node: NodeId, arm?: number): AppVersion =>
  versions.find(({ nodes }) => nodes.includes(node)) ?? versions.find((one) => one.arm === arm) ?? versions[0];

/** The wishes of a cluster's life, the same on disk. */
export class DesiredStateFile {
  readonly #path: string;
  readonly #warn: (why: string) => void;
  now: DesiredState;

  constructor(path: string, desiredState: DesiredState, warn: (why: string) => void) {
    this.#path = path;
    this.#warn = warn;
    this.now = desiredState;
    this.change({});
  }

  change(some: Partial<DesiredState>): void {
    this.now = { ...this.now, ...some };
    const why = writeDesiredState(this.#path, this.now);
    if (why !== null) this.#warn(why);
  }
}
