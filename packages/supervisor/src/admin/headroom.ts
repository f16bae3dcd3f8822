import type { Headroom, Load, Pair } from '../status/api-types.ts';
import type { Tight } from '../status/status.ts';

/** Only this many of the busiest survivors are listed. */
const survivorsMax = 16;
/** A survivor that would need more than this share of a core counts as overloaded. */
const tightCpu = 0.85;

export interface CurrentLoad {
  readonly id: string;
  readonly cpu: number;
  /** Sessions whose primary the node is. */
  readonly sessions: number;
  /** Size of those sessions. */
  readonly bytes: number;
}

/**
 * For each node, what the others would carry if it died now. Its users go to their buddies, with their sessions and requests.
 * Without buddies the requests are spread evenly, and the sessions end.
 */
export function planHeadroom(nodes: readonly CurrentLoad[], pairs: readonly Pair[]): readonly Headroom[] {
  if (nodes.length < 2) return [];
  return nodes.map((dead) => {
    const others = nodes.filter(({ id }) => id !== dead.id);
    const backed = pairs.filter(({ primary }) => primary === dead.id);
    const held = backed.reduce((sum, { sessions }) => sum + sessions, 0);
    const loads = others.map((node): readonly [string, Load] => {
      const theirs = backed.find(({ buddy }) => buddy === node.id)?.sessions ?? 0;
      const share = held === 0 ? 1 / others.length : theirs / held;
      return [
        node.id,
        {
          cpu: Math.round(100 * (node.cpu + share * dead.cpu)) / 100,
          sessions: node.sessions + (held === 0 ? 0 : Math.round(share * dead.sessions)),
          bytes: node.bytes + (held === 0 ? 0 : Math.round(share * dead.bytes)),
        },
      ];
    });
    loads.sort(([, a], [, b]) => b.cpu - a.cpu);
    const survivors = loads.slice(0, survivorsMax);
    return { dies: dead.id, survivors: Object.fromEntries(survivors), worst: survivors[0]?.[1].cpu ?? 0 };
  });
}

/** The death that would put the highest load on a survivor, if that exceeds `tightCpu`. */
export function findTightest(headroom: readonly Headroom[]): Tight | null {
  const [worst] = headroom.toSorted((a, b) => b.worst - a.worst);
  const [survivor] = Object.keys(worst?.survivors ?? {});
  if (worst === undefined || survivor === undefined || worst.worst <= tightCpu) return null;
  return { dies: worst.dies, survivor, cpu: worst.worst };
}
