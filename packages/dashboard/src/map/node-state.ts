import type { NodeStatus, Snapshot, Status } from '@limpet/supervisor';

/** How a node looks on the map and in the table. A shape and a word tell it, colour only helps. */
export type NodeState =
  | 'serving'
  | 'joining'
  | 'starting'
  | 'reviving'
  | 'suspect'
  | 'paused'
  | 'leaving'
  | 'drained'
  | 'dead';

export function stateOf(node: NodeStatus, { ring, lastDeaths }: Status): NodeState {
  if (node.mode === 'drain') return node.health === 'dead' || !ring.includes(node.id) ? 'drained' : 'leaving';
  if (node.health === 'dead') return 'dead';
  if (node.paused) return 'paused';
  // A new process is there within milliseconds of a death: people should see that one has died all the same.
  if (node.health === 'starting') return isAway(node.id, lastDeaths) ? 'reviving' : 'starting';
  if (node.health === 'suspect') return 'suspect';
  if (node.leaving) return 'leaving';
  return ring.includes(node.id) ? 'serving' : 'joining';
}

export const labelOf: Readonly<Record<NodeState, string>> = {
  serving: 'serving',
  joining: 'joining',
  starting: 'starting',
  reviving: 'restarting',
  suspect: 'silent',
  paused: 'paused',
  leaving: 'draining',
  drained: 'drained',
  dead: 'dead',
};

/** Whether its newest death is not made good yet. */
const isAway = (id: string, deaths: Status['lastDeaths']): boolean =>
  deaths.findLast(({ node }) => node === id)?.backAfterMs === null;

/** So many sessions of `home` went on at `host`. */
export interface SessionMove {
  readonly home: string;
  readonly host: string;
  readonly sessions: number;
  /** They are at home again. */
  readonly isOver: boolean;
}

/** Moves that are over are shown for so long: a node is often back before anybody has looked. */
const traceMs = 5_000;

/** What deaths have moved, now and a moment ago. Read from the reports, so that a page that is opened in between shows it as well. */
export function movesIn({ at: now, status }: Pick<Snapshot, 'at' | 'status'>): readonly SessionMove[] {
  return status.nodes.flatMap(({ id: home }) => {
    const death = status.lastDeaths.findLast(({ node }) => node === home);
    if (death === undefined) return [];
    const { at, backAfterMs, took } = death;
    const isOver = backAfterMs !== null || status.ring.includes(home);
    if (isOver && now > at + (backAfterMs ?? 0) + traceMs) return [];
    const takers = Object.entries(took).filter(([, sessions]) => sessions > 0);
    return takers.map(([host, sessions]) => ({ home, host, sessions, isOver }));
  });
}

/** Sessions that a node serves for those who are away. */
export const takenOverAt = (host: string, moves: readonly SessionMove[]): number =>
  moves.reduce((sum, move) => (move.host === host && !move.isOver ? sum + move.sessions : sum), 0);
