import { unreachable } from '@limpet/core';

/** The list drops its oldest value above this length, so that sessions stay small. */
export const listMax = 16;

interface ModelContent {
  /** Unique for each session of a drill. */
  readonly user: string;
  readonly counter: number;
  readonly list: readonly string[];
}

/** Null before sign-in and after sign-out. */
export type ModelState = ModelContent | null;

export type Operation =
  /** Begins the session, empty. */
  | { readonly kind: 'login'; readonly user: string }
  /** Adds one to the counter. */
  | { readonly kind: 'add' }
  /** Appends a unique value, and trims the list to `listMax`. */
  | { readonly kind: 'append'; readonly value: string }
  | { readonly kind: 'read' }
  /** Ends the session for ever. */
  | { readonly kind: 'logout' };

export interface SessionEffect {
  readonly after: ModelState;
  /** The session after the operation; for `logout`, the session before it. */
  readonly shown: ModelState;
}

/** The whole specification: a session is a register with these operations, each of them atomic. */
export function applyOperation(state: ModelState, operation: Operation): SessionEffect {
  switch (operation.kind) {
    case 'login':
      return show({ user: operation.user, counter: 0, list: [] });
    case 'add':
      return show(state === null ? null : { ...state, counter: state.counter + 1 });
    case 'append':
      return show(state === null ? null : { ...state, list: [...state.list, operation.value].slice(-listMax) });
    case 'read':
      return show(state);
    case 'logout':
      return { after: null, shown: state };
    default:
      return unreachable(operation);
  }
}

const show = (state: ModelState): SessionEffect => ({ after: state, shown: state });

/** Equal texts mean equal sessions. */
export const formatState = (state: ModelState): string =>
  state === null ? 'none' : `${state.user} ${state.counter} [${state.list.join(' ')}]`;

export const isRead = (operation: Operation): boolean => operation.kind === 'read';

/** The effect of an impossible response on the session's user. */
export type AnomalyKind =
  /** Writes are missing that had been acknowledged or seen. */
  | 'lost'
  /** The session has more writes than were requested. */
  | 'doubled'
  /** The whole session is gone. */
  | 'lost-session'
  /** A destroyed session has reappeared. */
  | 'resurrected'
  /** The response shows another user's session or values. */
  | 'foreign'
  | 'reordered'
  /** Each part of the state is possible, but not their combination. */
  | 'torn'
  /** The checker gave up because there were too many possible orders. */
  | 'undecided';

export interface Anomaly {
  readonly kind: AnomalyKind;
  /** Minimum number of affected writes. */
  readonly count: number;
  readonly text: string;
}

/** `expected` lists every state that the response could validly have shown. */
export function classifyAnomaly(operation: Operation, expected: readonly ModelState[], shown: ModelState): Anomaly {
  const possible = [...new Set(expected.map(formatState))].slice(0, 4).join(' or ');
  const text = `${operation.kind} showed ${formatState(shown)}, possible was ${possible}`;
  const held = expected.filter((state) => state !== null);
  if (shown === null) return { kind: 'lost-session', count: 1, text };
  if (held.length === 0) return { kind: 'resurrected', count: 1, text };
  if (held.every(({ user }) => user !== shown.user)) return { kind: 'foreign', count: 1, text };
  const few = Math.min(...held.map(({ counter }) => counter)) - shown.counter;
  const repeated = shown.list.length - new Set(shown.list).size;
  // In a full list a value that is there twice has pushed another out.
  const pushedOut = shown.list.length === listMax ? repeated : 0;
  const absent = Math.min(...held.map(({ list }) => list.filter((value) => !shown.list.includes(value)).length));
  const missing = Math.max(0, absent - pushedOut);
  if (few > 0 || missing > 0) return { kind: 'lost', count: Math.max(few, 0) + missing, text };
  const many = shown.counter - Math.max(...held.map(({ counter }) => counter));
  if (many > 0 || repeated > 0) return { kind: 'doubled', count: Math.max(many, 0) + repeated, text };
  const known = new Set(held.flatMap(({ list }) => list));
  if (shown.list.some((value) => !known.has(value))) return { kind: 'foreign', count: 1, text };
  const lists = new Set(held.map(({ list }) => list.join(' ')));
  return { kind: lists.has(shown.list.join(' ')) ? 'torn' : 'reordered', count: 1, text };
}
