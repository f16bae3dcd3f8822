/*
 * The pace of a worker's background work on the session log. Each kind of work has an amount and a time limit for one turn: code that is
 * not compiled yet, and memory that is touched for the first time, make the same amount many times slower.
 */

/** Bytes read of each other log in one turn. */
export const readBytes = 256 * 1024;
/** The time limit for that in milliseconds, unless a request waits for a log. */
export const readTurnMs = 2;
/** A worker that is behind may also read for this share of the time since its last turn, so that a busy one catches up. */
export const readBacklogShare = 1 / 4;
/** Bytes compacted in one turn, the bytes between two looks at the clock, and the time limit in milliseconds. */
export const compactBytes = 96 * 1024;
export const compactSliceBytes = 12 * 1024;
export const compactTurnMs = 2;
/** Compaction that has fallen behind the writes also does this share of its backlog in each turn: longer turns are better than a full log. */
export const compactBacklogShare = 1 / 64;
/** The limits while the log is short of room: for compaction, for takeovers from dead workers, and for reading each other log. */
export const urgentBytes = 2 * 1024 * 1024;
export const urgentTurnMs = 8;
/** Bytes compacted for a write that would otherwise be refused. */
export const refusalBytes = 2 * urgentBytes;
/** `readBacklogShare` while the log is short of room. Requests then compact without a time limit, and the readers have to keep up. */
export const urgentBacklogShare = 2;
/**
 * Syncs that block the event loop may take this many milliseconds in a row, and half of the time in the long run. A disk that is slower
 * than that cannot keep up with the writes, and they must not hold up all other requests.
 */
export const blockingSyncMs = 1_000;
/** With more logs of dead workers than this, and than there are members, they are freed without delay. */
export const endedLogsMax = 4;
/** A log whose sessions nobody has used for this many milliseconds is compacted until little is outdated. */
export const idleAfterMs = 5_000;
/** From this many sessions on, a backlog is processed with the shortest pauses. Otherwise a takeover would take minutes. */
export const manySessions = 100_000;
/** Index entries that housekeeping looks at in one turn. */
export const lookupsPerTurn = 250;
/** Housekeeping ends its turn after this many milliseconds and at least `lookupsPerTurnMin` entries. */
export const sweepTurnMs = 1;
export const lookupsPerTurnMin = 25;
/** Cached sessions that one turn evicts, or checks for a use that is not logged yet. */
export const cachedPerTurn = 500;
/** Between two turns, in milliseconds. */
export const turnMs = 50;
/** The same while there is a backlog of background work. */
export const turnBusyMs = 4;
/** The same while a request waits for another worker's log. */
export const turnSoonMs = 1;
/** Back-off: the polling interval is this share of the time already waited. */
export const backOffShare = 1 / 4;
/** How often files are checked and deleted, in milliseconds. */
export const tidyEveryMs = 1_000;
/** A view is reported done again this often, in milliseconds: the supervisor may have been down. */
export const reportAgainMs = 250;
