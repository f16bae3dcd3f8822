import type { NodeId, SessionId } from '../base/ids.ts';

/** What sessions may take. The same at every node of a cluster. */
export interface SessionLimits {
  /** Above it the node says so, once per session: bytes of all its attributes together, names included. */
  readonly warnBytes: number;
  /** Above it the change that makes a session so heavy is refused. */
  readonly bytesMax: number;
  /** Sessions that a node is primary of. With so many it makes no new ones; what a death or a drain brings it takes. */
  readonly nodeSessions: number;
  /** The same for the bytes of all of them. */
  readonly nodeBytes: number;
}

export const sessionLimitsDefault: SessionLimits = {
  warnBytes: 64 * 1024,
  bytesMax: 1024 ** 2,
  nodeSessions: 1_000_000,
  nodeBytes: 1024 ** 3,
};

/** Whether a node that holds this much may make another session of so many bytes. Nobody's session ever ends for want of room. */
export const hasRoom = (
  held: { readonly sessions: number; readonly bytes: number },
  bytes: number,
  { nodeSessions, nodeBytes }: SessionLimits = sessionLimitsDefault,
): boolean => held.sessions < nodeSessions && held.bytes + bytes <= nodeBytes;

/** What a session takes at each node that holds it beyond its data, about: `npm run bench -- memory`. */
export const recordBytes = 450;

/** A session as the list of the heaviest shows it. */
export interface HeavySession {
  readonly id: SessionId;
  readonly bytes: number;
  /** The heaviest first, only so many. */
  readonly attributes: readonly (readonly [name: string, bytes: number])[];
  /** How many there are in all. */
  readonly attributeCount: number;
}

/** A session where it is now, as its primary shows it. */
export interface HeldSession extends HeavySession {
  /** Goes up with each change. */
  readonly version: number;
  /** When it was begun, in milliseconds since the epoch. */
  readonly createdAt: number;
  /** The other members that hold this version. */
  readonly buddies: readonly NodeId[];
}
