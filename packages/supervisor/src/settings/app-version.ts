import { isVersionName, type NodeId, nodeIdAt, parseNodeId } from '@limpet/core';

/** One version of the app, and who runs it. */
export interface AppVersion {
  /** `v2`: what people call it, and what its processes find in `LIMPET_APP_VERSION`. */
  readonly name: string;
  /** What ids of sessions say of it (P23), 0 to 15. */
  readonly arm: number;
  /** Null: what the configuration says. */
  readonly program: AppProgram | null;
  readonly nodes: readonly NodeId[];
  /** Percent of the new users that see it. Of the main version it says nothing: it has the rest. */
  readonly share: number;
  /** Percent of its requests that may fail before it is taken back; null: it is never taken back for that. */
  readonly errorsMax: number | null;
}

export interface AppProgram {
  /** Absolute. */
  readonly file: string;
  /** What node needs to run it, beside what the configuration says. */
  readonly nodeArgs: readonly string[];
}

/** As many as ids of sessions can tell apart. */
export const versionsMax = 16;

/** Of what was read from a file; null: it is none. */
export function readVersion(value: unknown): AppVersion | null {
  const { name, arm, program, nodes, share, errorsMax } = Object(value) as {
    readonly [key in keyof AppVersion]?: unknown;
  };
  if (typeof name !== 'string' || !isVersionName(name) || !Array.isArray(nodes) || typeof share !== 'number')
    return null;
  if (!Number.isInteger(arm) || Number(arm) < 0 || Number(arm) >= versionsMax) return null;
  const ids = nodes.flatMap((node) => (typeof node === 'string' ? (parseNodeId(node) ?? []) : []));
  const bound = typeof errorsMax === 'number' ? errorsMax : null;
  return { name, arm: Number(arm), program: readProgram(program), nodes: ids, share, errorsMax: bound };
}

/** Null: it is none. */
export function readProgram(value: unknown): AppProgram | null {
  const { file, nodeArgs = [] } = Object(value) as { readonly [key in keyof AppProgram]?: unknown };
  if (typeof file !== 'string' || !Array.isArray(nodeArgs)) return null;
  return { file, nodeArgs: nodeArgs.map(String) };
}

/** The first `count` names of nodes that nobody has. */
export function freeNodes(taken: readonly NodeId[], count: number): readonly NodeId[] {
  const free: NodeId[] = [];
  for (let place = 1; free.length < count; place++) if (!taken.includes(nodeIdAt(place))) free.push(nodeIdAt(place));
  return free;
}
