import type { Option } from '../parsing/option.ts';
import { choice, durationOrNever, path } from '../parsing/option-readers.ts';

export interface SessionLogSettings {
  readonly keepSessions: 'on' | 'off';
  readonly sessionLog: string | null;
  readonly sessionSync: number;
}

export const sessionLogOptions: { readonly [K in keyof SessionLogSettings]: Option<SessionLogSettings[K]> } = {
  keepSessions: {
    reader: choice('on', 'off'),
    byDefault: 'on',
    means: 'Sessions are saved to the run directory when the cluster is stopped, and loaded at the next start.',
    effect:
      'With off, a stop ends all sessions. The session log is still on disk with --session-log or --session-sync, or without enough shared memory.',
  },
  sessionLog: {
    reader: path('<dir>'),
    byDefault: null,
    means: 'Directory for the session log, with store buddy or memory. Limpet makes a private folder in it.',
    effect: 'The default is shared memory (/dev/shm), or the run directory if /dev/shm has less than 256 MB free.',
  },
  sessionSync: {
    reader: durationOrNever(10, 3_600_000),
    byDefault: '0',
    means:
      'How often the session log is synced to disk, in the background. Without --session-log it is then in the run directory.',
    effect: 'A power cut loses the changes of about one interval. With 0 the log is never synced.',
  },
};
