import type { AccessLogSettings, LogLevel } from '@limpet/core';
import type { Option } from '../parsing/option.ts';
import { choice, share } from '../parsing/option-readers.ts';

/** What is said, and how. */
export interface LogSettings {
  readonly log: 'pretty' | 'json' | null;
  readonly logLevel: LogLevel;
  readonly accessLog: 'off' | AccessLogSettings['format'];
  readonly accessLogSample: number;
}

export const logOptions: { readonly [K in keyof LogSettings]: Option<LogSettings[K]> } = {
  log: {
    reader: choice('pretty', 'json'),
    byDefault: null,
    means: 'Lines for people, or JSON.',
    effect: 'Unset: pretty on a terminal, json elsewhere.',
  },
  logLevel: {
    reader: choice('debug', 'info', 'warn', 'error'),
    byDefault: 'info',
    means: 'What Limpet says of itself: this and what is worse. The lines of the app always come.',
    effect: 'debug: a line for each attempt after the first one. warn: silence while all is well.',
  },
  accessLog: {
    reader: choice('off', 'json', 'combined'),
    byDefault: 'off',
    means:
      'A line for each request, in logs/access.log of the run directory: JSON, or as nginx and Apache write it. Without cookies and query strings.',
    effect: 'On: more processor time in the balancers, and a file that grows; see --access-log-sample.',
  },
  accessLogSample: {
    reader: share,
    byDefault: '1',
    means: 'Share of the requests that get a line. Those that fail, with 500 and above or without an answer, all do.',
    effect: '0.01: one in a hundred, which is enough for rates and latencies of a busy site.',
  },
};
