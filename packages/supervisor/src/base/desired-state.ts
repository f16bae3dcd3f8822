import type { ReleaseLink } from '@limpet/config';
import { type NodeId, nodeIdAt, type Weights } from '@limpet/core';
import { badCommand } from './events.ts';

/** One version of the app, and the nodes that run it. */
export interface AppVersion {
  /** For example `v2`. Its processes get it in `LIMPET_APP_VERSION`. */
  readonly name: string;
  /** Its number in session ids, 0 to 15. */
  readonly versionSlot: number;
  /** Null: the app from the configuration. */
  readonly program: AppProgram | null;
  readonly nodes: readonly NodeId[];
  /** Percent of the new users that see it. Ignored for the main version, which gets the rest. */
  readonly share: number;
  /** Percent of its requests that may fail before it is rolled back; null: no limit. */
  readonly errorsMax: number | null;
  /** The operator has not chosen `errorsMax`, so failures that the replaced version has too do not count. */
  readonly isErrorsDefault?: true;
  /** The release folder that its nodes run, wherever the link points now. Absent if its program was not named through a link. */
  readonly folder?: string;
  /** A push deploys it. The link still points to another release, and the supervisor moves it when the deploy has succeeded. */
  readonly awaitsLink?: true;
  /** Present once a deploy has replaced the version but keeps it for open pages. Without nodes, it is ending. */
  readonly kept?: KeptState;
}

export interface KeptState {
  /** Milliseconds since the epoch. */
  readonly untilMs: number;
  /** The version slots of earlier versions, whose sessions it served as the main version and still does. */
  readonly versionSlots: readonly number[];
}

export interface AppProgram {
  /** Absolute. With a `command`, the folder in which that runs. */
  readonly file: string;
  /** With `--as-is`: the line for the shell. */
  readonly command?: string;
  /** Added to the Node arguments from the configuration. */
  readonly nodeArgs: readonly string[];
  /** Replace the app's arguments from the configuration. */
  readonly args?: readonly string[];
  /** Added to the app's environment from the configuration. */
  readonly env?: Readonly<Record<string, string>>;
  /** Replaces the app's working directory from the configuration. */
  readonly cwd?: string;
  /** Only their paths are stored, because they contain secrets. */
  readonly envFiles?: readonly string[];
  readonly release?: ReleaseLink;
  /** It is the `app` of its own configuration file, so it takes no arguments and no folder from the `app` of another release. */
  readonly isOfConfig?: true;
}

/** A session id can encode this many versions. */
export const versionsMax = 16;

/** The first `count` unused node names. */
export function freeNodes(taken: readonly NodeId[], count: number): readonly NodeId[] {
  const free: NodeId[] = [];
  for (let place = 1; free.length < count; place++) if (!taken.includes(nodeIdAt(place))) free.push(nodeIdAt(place));
  return free;
}

/**
 * The state that the operator wants, as opposed to the observed one. It is stored as `wishes.json` in the run directory, for a supervisor
 * that takes over. After a full stop, `initialDesiredState` uses it.
 */
export interface DesiredState {
  /** The first is the main version, which serves all users who are not assigned to another. */
  readonly versions: readonly [AppVersion, ...AppVersion[]];
  /** The rollout in progress, or null. */
  readonly rollout: Rollout | null;
  /** A node with weight 2 gets twice as many users as one with the default weight. */
  readonly weights: Weights;
  /** In mode drain: outside the ring, and down once drained. */
  readonly drained: readonly NodeId[];
  /** The queue of a rolling restart. An entry stays until a new incarnation of its node is in the ring. */
  readonly restarts: readonly RestartRequest[];
  /** The last version slot assigned. Version slots rotate, so that session ids of a removed version are not mistaken for those of a new one. */
  readonly lastVersionSlot: number;
  /** When the last `versionsMax` names were recalled, in milliseconds since the epoch. A later canary of such a name has new users. */
  readonly recalls?: Readonly<Record<string, number>>;
  /** A deploy or a rollback has chosen the main version, rather than the start. */
  readonly isDeployed?: true;
  /** The release folder of the version that was rolled back last. The link may still name it. */
  readonly withdrawn?: string | undefined;
}

export interface RestartRequest {
  readonly node: NodeId;
  /** The incarnation to replace. */
  readonly incarnation: number;
  /** The release folder that it runs until its turn comes, if that is not its version's. */
  readonly folder?: string;
}

export type Rollout = MoveRollout | SwitchRollout | ChangeoverRollout | StopFirstRollout;

/** Moves the users of the version named `from` to `to`. Afterwards `from` is removed and its nodes are stopped. */
export interface MoveRollout extends RolloutCourse {
  readonly kind: 'move';
}

/** Sends all page loads to `to` at once, and keeps `from` for `keepMs`. `overMs` is the time in which `to` may be rolled back. */
export interface SwitchRollout extends RolloutCourse {
  readonly kind: 'switch';
  readonly keepMs: number;
}

/** For a single node: moves all users in one step, so that `from` and `to` never serve together. `part` is 0 before it, and 1 after it. */
export interface ChangeoverRollout extends RolloutCourse {
  readonly kind: 'changeover';
  /** No other rollback may follow. */
  readonly isRollback: boolean;
}

export const stopFirstStages = ['trial', 'stop', 'start', 'watch'] as const;

/**
 * For a single node: ends the worker of `from`, and only then gives `to` a node, which makes `part` 1. `overMs` is the time for which `to`
 * has to serve before `from` is forgotten.
 */
export interface StopFirstRollout extends RolloutCourse {
  readonly kind: 'stop-first';
  readonly stage: (typeof stopFirstStages)[number];
  /** No other rollback may follow. */
  readonly isRollback: boolean;
}

interface RolloutCourse {
  readonly from: string;
  readonly to: string;
  /** The planned duration. */
  readonly overMs: number;
  /** When the first users moved, in milliseconds since the epoch; null before that. */
  readonly sinceMs: number | null;
  /** The share of users that should have moved by now, 0 to 1. */
  readonly part: number;
}

/** One version on `nodes` nodes. `before`: of the last cluster here, whose sessions may come back. */
export function initialDesiredState(nodes: number, before: DesiredState | null): DesiredState {
  const versionSlot = before?.versions[0].versionSlot ?? 0;
  const main = { name: 'v1', versionSlot, program: null, nodes: freeNodes([], nodes), share: 0, errorsMax: null };
  return {
    versions: [main],
    rollout: null,
    weights: {},
    drained: [],
    restarts: [],
    lastVersionSlot: before?.lastVersionSlot ?? versionSlot,
    ...(before?.recalls && { recalls: before.recalls }),
  };
}

export const nodesOf = ({ versions }: Pick<DesiredState, 'versions'>): readonly NodeId[] =>
  versions.flatMap(({ nodes }) => nodes);

/** The version that the node runs. For a node that is being removed: the one with this version slot, else the main one. */
export const versionAt = (
  { versions }: Pick<DesiredState, 'versions'>,
  node: NodeId,
  versionSlot?: number,
): AppVersion =>
  versions.find(({ nodes }) => nodes.includes(node)) ??
  versions.find((one) => one.versionSlot === versionSlot) ??
  versions[0];

/** The desired state with its lookups. Only the rules of operations change it. */
export class Desired {
  now: DesiredState;

  constructor(now: DesiredState) {
    this.now = now;
  }

  change(some: Partial<DesiredState>): void {
    this.now = { ...this.now, ...some };
  }

  get main(): AppVersion {
    return this.now.versions[0];
  }

  /** Whether a process should run for the node. */
  wants(node: NodeId): boolean {
    return !this.now.drained.includes(node) && this.now.versions.some(({ nodes }) => nodes.includes(node));
  }

  /** The restarts that are due. A node that another command is taking away is left out, and has its turn again if that is cancelled. */
  get dueRestarts(): DesiredState['restarts'] {
    return this.now.restarts.filter(({ node }) => this.wants(node));
  }

  /** Throws LIMPET_BAD_COMMAND if there is none. */
  versionNamed(name: string): AppVersion {
    const version = this.now.versions.find((one) => one.name === name);
    if (version !== undefined) return version;
    throw badCommand(`there is no version "${name}"; there is ${this.now.versions.map((one) => one.name).join(', ')}`);
  }

  /** The versions, with `changed` in place of the one of its name. */
  versionsWith(changed: AppVersion): DesiredState['versions'] {
    const [main, ...others] = this.now.versions;
    const replace = (one: AppVersion) => (one.name === changed.name ? changed : one);
    return [replace(main), ...others.map(replace)];
  }
}

/**
 * The `NODE_APP_INSTANCE` of each node. Exactly one has 0: the first node of a rollout's target version, or else of the main version. Nodes
 * that are drained or stay down come last.
 */
export function numberInstances(
  { versions, rollout, drained }: Pick<DesiredState, 'versions' | 'rollout' | 'drained'>,
  isDown: (node: NodeId) => boolean,
): readonly NodeId[] {
  const first = versions.find(({ name }) => name === rollout?.to) ?? versions[0];
  const all = [first, ...versions.filter((one) => one !== first)].flatMap(({ nodes }) => nodes);
  const isOut = (node: NodeId): boolean => drained.includes(node) || isDown(node);
  return [...all.filter((node) => !isOut(node)), ...all.filter(isOut)];
}
