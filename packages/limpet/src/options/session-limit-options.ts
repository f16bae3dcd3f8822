import type { SessionLimits } from '@limpet/core';
import type { Option } from '../parsing/option.ts';
import { size, whole } from '../parsing/option-readers.ts';

/** What sessions may take. Sizes are bytes. */
export interface SessionLimitSettings {
  readonly sessionWarnBytes: number;
  readonly sessionBytes: number;
  readonly nodeSessions: number;
  readonly nodeSessionBytes: number;
}

const mib = 1024 ** 2;

/** The part of the options table that bounds sessions. Defaults are those of core/protocol/session-limits.ts; a test keeps them equal. */
export const sessionLimitOptions: { readonly [K in keyof SessionLimitSettings]: Option<SessionLimitSettings[K]> } = {
  sessionWarnBytes: {
    reader: size(1, 8 * mib),
    byDefault: '64k',
    means: 'A session heavier than this is named once in the output of its node, with its heaviest attribute.',
    effect: 'Lower: you hear earlier of what grows. Every change of an attribute is logged whole.',
  },
  sessionBytes: {
    reader: size(1024, 8 * mib),
    byDefault: '1m',
    means:
      'Attributes of a session together, as they are encoded. A change that makes it heavier is refused with an error, and the old values stay.',
    effect: 'Larger: a larger session log, and more to read when a session moves.',
  },
  nodeSessions: {
    reader: whole(1, 100_000_000),
    byDefault: '1000000',
    means:
      'Sessions that a node answers for. With so many, visitors without a session get 503 when one would begin; everybody else is served.',
    effect:
      'More: a larger session log, and a larger index in every node. What it takes over when another node dies may exceed it.',
  },
  nodeSessionBytes: {
    reader: size(1024, 1024 * 1024 * mib),
    byDefault: '1g',
    means: 'The same for the attributes of all these sessions together.',
    effect: 'More: more memory. Sessions that are there may go on growing, each up to --session-bytes.',
  },
};

/** The limits as the workers know them. */
export const planSessionLimits = (settings: SessionLimitSettings): SessionLimits => ({
  warnBytes: settings.sessionWarnBytes,
  bytesMax: settings.sessionBytes,
  nodeSessions: settings.nodeSessions,
  nodeBytes: settings.nodeSessionBytes,
});
