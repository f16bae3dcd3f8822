import type { SessionLimits } from '@limpet/core';
import type { Option } from '../parsing/option.ts';
import { size, whole } from '../parsing/option-readers.ts';

export interface SessionLimitSettings {
  readonly sessionWarnBytes: number;
  readonly sessionBytes: number;
  readonly nodeSessions: number;
  readonly nodeSessionBytes: number;
}

const mib = 1024 ** 2;

/** A test keeps these defaults equal to those in core/protocol/session-limits.ts. */
export const sessionLimitOptions: { readonly [K in keyof SessionLimitSettings]: Option<SessionLimitSettings[K]> } = {
  sessionWarnBytes: {
    reader: size(1, 8 * mib),
    byDefault: '64k',
    means: 'A node warns once about each session above this size, and names its largest attribute.',
    effect: 'Large attributes are costly, because each change writes the whole attribute to the session log.',
  },
  sessionBytes: {
    reader: size(1024, 8 * mib),
    byDefault: '1m',
    means:
      "Maximum encoded size of a session's attributes. A change that exceeds it fails with an error, and the old values stay.",
    effect: 'Larger sessions need a larger session log and take longer to move.',
  },
  nodeSessions: {
    reader: whole(1, 100_000_000),
    byDefault: '1000000',
    means:
      'Maximum sessions of a node. At the limit, requests that would create a session get 503; all others are served.',
    effect:
      'More sessions need a larger session log and a larger index in every node. A takeover after a crash may exceed the limit.',
  },
  nodeSessionBytes: {
    reader: size(1024, 1024 * 1024 * mib),
    byDefault: '1g',
    means: "Like --node-sessions, for the total size of the attributes of a node's sessions.",
    effect: 'A higher limit allows more memory use. Existing sessions can still grow, each up to --session-bytes.',
  },
};

export const planSessionLimits = (settings: SessionLimitSettings): SessionLimits => ({
  warnBytes: settings.sessionWarnBytes,
  bytesMax: settings.sessionBytes,
  nodeSessions: settings.nodeSessions,
  nodeBytes: settings.nodeSessionBytes,
});
