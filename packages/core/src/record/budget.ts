import type { NodeId, SessionId } from '../base/ids.ts';

/** The same at every node of a cluster. */
export interface SessionLimits {
  /** The node warns once about each larger session. The size covers all attributes, including their names. */
  readonly warnBytes: number;
  /** A change that would make a session larger than this is refused. */
  readonly bytesMax: number;
  /** A node that is the primary of this many sessions creates no more. It still takes over sessions after a death or a drain. */
  readonly nodeSessions: number;
  /** The same for the bytes of all of them. */
  readonly nodeBytes: number;
}

export const sessionLimitsDefault: SessionLimits = {
  warnBytes: 64 * 1024,
  bytesMax: 1024 ** 2,
  nodeSessions: 4_000_000,
  nodeBytes: 4 * 1024 ** 3,
};

/** Whether a node may create another session of this size. */
export const hasRoom = (
  held: { readonly sessions: number; readonly bytes: number },
  bytes: number,
  { nodeSessions, nodeBytes }: SessionLimits = sessionLimitsDefault,
): boolean => held.sessions < nodeSessions && held.bytes + bytes <= nodeBytes;

/** The estimated overhead of a session beyond its data. The status uses it for nodes that report no session log size. */
export const recordBytes = 450;

/** An entry in the list of the largest sessions. */
export interface HeavySession {
  readonly id: SessionId;
  readonly bytes: number;
  /** Only the largest, in descending order. */
  readonly attributes: readonly (readonly [name: string, bytes: number])[];
  /** Includes the attributes that are not listed. */
  readonly attributeCount: number;
}

/** A session as its primary reports it. */
export interface HeldSession extends HeavySession {
  /** Goes up with each change. */
  readonly version: number;
  /** Milliseconds since the epoch. */
  readonly createdAt: number;
  /** The members that would take over the session if its primary died. */
  readonly buddies: readonly NodeId[];
}

/** The session logs of a cluster, in bytes. */
export interface LogUsage {
  /** The size of all files, those of dead workers too. */
  readonly bytes: number;
  /** What the sessions and tombstones in them take when each is written once. */
  readonly liveBytes: number;
  /** The budget, or less if the file system has no room for it. */
  readonly limitBytes: number;
}

/**
 * Who may write. `background`: a copy that can wait. `new`: a new session. `change`: a session that exists. `reserve`: a write that frees
 * room. `end`: a sign-out.
 */
export type WritePriority = 'background' | 'new' | 'change' | 'reserve' | 'end';

/** The share of the limit up to which a priority may fill the files. The rest is the reserve. */
const fileShares: Readonly<Record<WritePriority, number>> = {
  background: 0.85,
  new: 0.9,
  change: 0.94,
  reserve: Number.POSITIVE_INFINITY,
  end: Number.POSITIVE_INFINITY,
};
export const reserveShare = 1 - fileShares.change;

/**
 * The share of the limit that live sessions may take. Compaction needs the gap above it: the smaller that is, the more often each session
 * is copied.
 */
export const liveShares = { crowded: 0.6, new: 0.75, change: 0.8 } as const;

/** The outdated records that are left alone: half of the room above the live sessions. */
const outdatedBytesMax = ({ liveBytes, limitBytes }: LogUsage): number =>
  Math.max(limitBytes / 64, (fileShares.background * limitBytes - liveBytes) / 2);

export function hasFileRoom(usage: LogUsage, priority: WritePriority, added: number): boolean {
  const { bytes, liveBytes, limitBytes } = usage;
  // Copies that can wait go only a little beyond the point where compaction begins, and leave the rest to requests.
  if (priority === 'background' && bytes - liveBytes > outdatedBytesMax(usage) + limitBytes / 64) return false;
  return fileShares[priority] > 1 || bytes + added <= fileShares[priority] * limitBytes;
}

/** Whether a second copy of the live sessions may not fit, so that those of dead workers are copied one segment at a time. */
export const isHalfFull = ({ bytes, limitBytes }: LogUsage): boolean => bytes > limitBytes / 2;

/** By how many bytes the live sessions would exceed their share if they grew by `added`. */
export const excessBytes = ({ liveBytes, limitBytes }: LogUsage, priority: 'new' | 'change', added: number): number =>
  added <= 0 ? 0 : Math.max(0, liveBytes + added - liveShares[priority] * limitBytes);

/** Whether a new session may pass its share while another worker makes up for it. Half of the gap stays for sessions that grow. */
export const mayBorrow = (usage: LogUsage, added: number): boolean =>
  excessBytes(usage, 'new', added) < ((liveShares.change - liveShares.new) / 2) * usage.limitBytes;

/** From here on the operator is warned, and tombstones are kept no longer than necessary. */
export const isCrowded = ({ liveBytes, limitBytes }: LogUsage): boolean => liveBytes > liveShares.crowded * limitBytes;

/** Whether outdated records have taken so much of the room above the live sessions that freeing them comes before other work. */
export const isShortOfRoom = (usage: LogUsage): boolean => usage.bytes - usage.liveBytes > outdatedBytesMax(usage);

export interface CompactionFacts {
  /** The size of the worker's own log, without what a rewrite would not free. */
  readonly bytes: number;
  readonly liveBytes: number;
  readonly segmentBytes: number;
  /** Outdated records up to this size are not worth the work while requests write. */
  readonly slackBytes: number;
  /** No session has been changed for a while. */
  readonly isIdle: boolean;
}

/** Whether a worker should compact its log. */
export function isCompactionDue(own: CompactionFacts, all: LogUsage): boolean {
  const outdated = own.bytes - own.liveBytes;
  if (outdated > own.liveBytes + own.slackBytes) return true;
  if (own.isIdle && outdated > own.liveBytes / 16 + 16 * 1024) return true;
  if (!isShortOfRoom(all) || outdated < own.segmentBytes / 2) return false;
  // While dead workers' logs have most of the outdated records, copying a clean log would only take the processor from the takeover of their sessions.
  const sharedRatio = hasFileRoom(all, 'new', 0) ? (all.bytes - all.liveBytes) / all.bytes / 2 : 0;
  return outdated / own.bytes > Math.max(sharedRatio, 1 / 32);
}
