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

export interface OperationEffect {
  readonly after: ModelState;
  /** The session after the operation; for `logout`, the session before it. */
  readonly shown: ModelState;
}

/** The whole specification: a session is a register with these operations, each of them atomic. */
export function applyOperation(state: ModelState, operation: Operation): OperationEffect {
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

const show = (state: ModelState): OperationEffect => ({ after: state, shown: state });

/** Equal texts mean equal sessions. */
export const formatState = (state: ModelState): string =>
  state === null ? 'none' : `${state.user} ${state.counter} [${state.list.join(' ')}]`;

export const isRead = (operation: Operation): boolean => operation.kind === 'read';
