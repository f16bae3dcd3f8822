/* The pace of a worker's background work on the session log. Each amount takes about a millisecond. */

/** Bytes read of each other log in one turn. */
export const followBytes = 256 * 1024;
/** Bytes compacted in one turn. */
export const compactBytes = 96 * 1024;
/** Compaction that has fallen behind the writes also does this share of its backlog in each turn: longer turns are better than a full log. */
export const compactBacklogShare = 1 / 64;
/** From this many sessions on, a backlog is processed with the shortest pauses. Otherwise a takeover would take minutes. */
export const manySessions = 100_000;
/** Index entries that housekeeping looks at in one turn. */
export const looksPerTurn = 250;
/**
 * After a view change, housekeeping also ends its turn after this many milliseconds and at least `looksPerTurnMin` entries. Its code is
 * then not compiled yet and many times slower, and all workers run it at once.
 */
export const takeoverTurnMs = 1;
export const looksPerTurnMin = 25;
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
