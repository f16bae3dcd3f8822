import type { NodeId } from '../base/ids.ts';
import type { PlacementRules } from './placement-rules.ts';

/** Orders views by term (one per supervisor process), then by number. */
export interface ViewNumber {
  readonly term: number;
  readonly number: number;
}

/** One incarnation of a node, as a view lists it. */
export interface Member {
  readonly id: NodeId;
  /** Counts the starts of this node, from 1. A restarted process is a new member. */
  readonly incarnation: number;
  /** Which version of the app it runs, 0 to 15; 0 when absent. */
  readonly arm?: number;
}

/**
 * A frozen, numbered list of members. Only the supervisor makes one; it is on disk before anyone sees it.
 * Same number with different content is a fatal error.
 */
export interface View extends ViewNumber {
  /** Members that may be primary. */
  readonly ring: readonly NodeId[];
  /** `defaultPlacementRules` when absent. */
  readonly homing?: PlacementRules;
  /** Members that finish their running requests and take no new ones. */
  readonly leaving: readonly NodeId[];
  /** Every member of `ring` and `leaving`. */
  readonly members: { readonly [id: string]: Member };
  /** The primary and its buddies: 1, 2 or 3. With 1 there is no buddy, and sessions end when their node dies. */
  readonly copies: number;
  /** Which key ranks placements: its number only, never the key. */
  readonly keyId: number;
  /** Identifies the ranking function. Processes with different functions would disagree on placement. */
  readonly hashVersion: 1;
}

/** Negative when a is older than b, 0 when the same, positive when newer. */
export const compareViews = (a: ViewNumber, b: ViewNumber): number => a.term - b.term || a.number - b.number;

/** A view's number alone, for messages. */
export const numberOf = ({ term, number }: ViewNumber): ViewNumber => ({ term, number });

/** `3.17`: term and number, for logs and headers. */
export const formatViewNumber = (view: ViewNumber): string => `${view.term}.${view.number}`;

const viewNumberPattern = /^(0|[1-9][0-9]{0,14})\.(0|[1-9][0-9]{0,14})$/;

/** The view number spelled by `text` (`3.17`), or null. */
export function parseViewNumber(text: string): ViewNumber | null {
  const match = viewNumberPattern.exec(text);
  return match ? { term: Number(match[1]), number: Number(match[2]) } : null;
}

/** Whether this incarnation of the node is listed in the view. */
export const hasMember = (view: View, id: NodeId, incarnation: number): boolean =>
  view.members[id]?.incarnation === incarnation;

/** `n3.2`: node and incarnation. The base name of a worker's sockets and output file. */
export const formatAddress = (member: Pick<Member, 'id' | 'incarnation'>): string =>
  `${member.id}.${member.incarnation}`;
