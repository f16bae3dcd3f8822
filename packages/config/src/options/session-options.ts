import { sessionLimitsDefault } from '@limpet/core';
import { choice, durationOrNever, onOff, path, size, whole } from '../parsing/option-readers.ts';
import { formatSize, mib } from '../parsing/quantities.ts';
import type { OptionTable } from '../parsing/reader.ts';
import { allTaking } from '../parsing/reader.ts';

/** The defaults are in `core`, because an app that runs without a cluster has the same limits. */
export const sessionLimitOptions = allTaking('restart', {
  sessionWarnBytes: {
    field: 'warnBytes' as const,
    reader: size(1, 8 * mib),
    byDefault: formatSize(sessionLimitsDefault.warnBytes),
    means: 'A node warns once about each session above this size, and names its largest attribute.',
    effect: 'Large attributes are costly, because each change writes the whole attribute to the session log.',
  },
  sessionBytes: {
    field: 'bytesMax' as const,
    reader: size(1024, 8 * mib),
    byDefault: formatSize(sessionLimitsDefault.bytesMax),
    means:
      "Maximum encoded size of a session's attributes. A change that exceeds it fails with an error, and the old values stay.",
    effect: 'Larger sessions need a larger session log and take longer to move.',
  },
  nodeSessions: {
    reader: whole(1, 100_000_000),
    byDefault: String(sessionLimitsDefault.nodeSessions),
    means:
      'Maximum sessions of a node. At the limit, requests that would create a session get 503; all others are served.',
    effect:
      'More sessions need a larger session log and a larger index in every node. A takeover after a crash may exceed the limit.',
  },
  nodeSessionBytes: {
    field: 'nodeBytes' as const,
    reader: size(1024, 1024 * 1024 * mib),
    byDefault: formatSize(sessionLimitsDefault.nodeBytes),
    means: "Like --node-sessions, for the total size of the attributes of a node's sessions.",
    effect: 'A higher limit allows more memory use. Existing sessions can still grow, each up to --session-bytes.',
  },
});

export const sessionStoreOptions = {
  connectRedis: {
    reader: choice('auto', 'share', 'move', 'ignore'),
    byDefault: 'auto',
    takes: 'restart',
    means:
      "What Limpet does with the sessions that connect-redis has in the Redis of --store. share keeps all sessions in its keys, move takes each into Limpet's format when it is used, and ignore leaves them alone.",
    effect:
      'While they are shared, machines with connect-redis see the same sessions. auto shares if Redis has sessions of connect-redis before it has any of Limpet, and otherwise moves.',
  },
} satisfies OptionTable;

export const sessionLogOptions = {
  keepSessions: {
    reader: onOff,
    byDefault: 'on',
    takes: 'takeover',
    means: 'Sessions are saved to the run directory when the cluster is stopped, and loaded at the next start.',
    effect:
      'With off, a stop ends all sessions. The session log is still on disk with --session-log or --session-sync, or without enough shared memory.',
  },
  sessionLog: {
    reader: path('<dir>'),
    byDefault: null,
    takes: 'stop',
    means: 'Directory for the session log, with store buddy or memory. Limpet makes a private folder in it.',
    effect: 'The default is shared memory (/dev/shm), or the run directory if /dev/shm has less than 256 MB free.',
  },
  sessionLogBytes: {
    reader: size(1024 ** 2, 1024 ** 4),
    byDefault: null,
    takes: 'restart',
    means: 'Size limit of the session log of all nodes. New sessions are accepted until the live ones take 75 % of it.',
    effect:
      'The log never takes more than 90 % of the free room. In shared memory the default is a quarter of the memory of the machine or container.',
  },
  sessionSync: {
    reader: durationOrNever(10, 3_600_000),
    byDefault: '0',
    takes: 'stop',
    means:
      'How often the session log is synced to disk, in the background. Without --session-log it is then in the run directory.',
    effect: 'A power cut loses the changes of about one interval. With 0 the log is never synced.',
  },
} satisfies OptionTable;
