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
      "Maximum size of a session's attributes, as Limpet stores them. A change that exceeds it fails with an error, and the old values stay.",
    effect: 'Larger sessions need a larger session log and take longer to move.',
  },
  nodeSessions: {
    reader: whole(1, 100_000_000),
    byDefault: String(sessionLimitsDefault.nodeSessions),
    means:
      'Maximum number of sessions on one node. At the limit, Limpet evicts sessions, or else refuses new ones with 503.',
    effect:
      "More sessions need a larger session log and more memory in every node. A node may exceed the limit when it takes over a dead node's sessions.",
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
      "What Limpet does with the sessions that connect-redis has stored in the Redis of --store. With `share`, Limpet keeps all sessions in connect-redis' keys. With `move`, it converts each session to its own format when the session is used. With `ignore`, it leaves connect-redis' sessions alone.",
    effect:
      'With `share`, machines that still run connect-redis see the same sessions. With `auto`, Limpet chooses `share` if it finds sessions of connect-redis before it has stored any of its own. Otherwise it chooses `move`.',
  },
} satisfies OptionTable;

export const sessionLogOptions = {
  keepSessions: {
    reader: onOff,
    byDefault: 'on',
    takes: 'reattachment',
    means:
      'With `on`, Limpet saves the sessions in the run directory when you stop the cluster, and loads them when you start it again.',
    effect:
      'With `off`, all sessions end when you stop the cluster. Even with `off`, a running cluster has its session log on disk if you set --session-log or --session-sync, or if the machine has no /dev/shm.',
  },
  sessionLog: {
    reader: path('<dir>'),
    byDefault: null,
    takes: 'stop',
    means: 'Directory for the session log, with --store buddy or memory. Limpet makes a private folder in it.',
    effect: 'The default is shared memory (/dev/shm), or the run directory if /dev/shm has less than 256 MB free.',
  },
  sessionLogBytes: {
    reader: size(1024 ** 2, 1024 ** 4),
    byDefault: null,
    takes: 'restart',
    means: 'Size limit of the session log, for all nodes together. Live sessions may fill only a part of it.',
    effect:
      "The session log never takes more than 90 % of the free space. The default is a quarter of the machine's or container's memory.",
  },
  sessionSync: {
    reader: durationOrNever(10, 3_600_000),
    byDefault: '0',
    takes: 'stop',
    means:
      'How often Limpet syncs the session log to disk, in the background. If you set this option without --session-log, the session log is in the run directory.',
    effect:
      'A power failure then loses about one interval of changes, but never brings back a destroyed session. With 0, Limpet never syncs. For a service, the default is 1s.',
  },
} satisfies OptionTable;
