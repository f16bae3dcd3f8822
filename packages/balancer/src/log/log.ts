import type { ClientLimits } from '@limpet/config';
import type { LimitRefusal } from '@limpet/core';
import { processPace, writeLog } from '@limpet/system';
import pino from 'pino';

/** The balancer's own log. It must never contain a cookie, a session id or bytes of a request. */
export type Logger = Pick<pino.Logger, 'debug' | 'warn' | 'error'>;

/** Control characters that JSON leaves as they are: DEL, and C1, of which \x9b begins a command of a terminal. */
const controls = /[\x7f-\x9f\u2028\u2029]/g;
const escapeControl = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;

export const escapeControls = (line: string): string => line.replace(controls, escapeControl);

/** Logs only the standard fields: parsers attach their input to errors, and it may contain a cookie. */
const describeError = ({ name, code, message, stack }: NodeJS.ErrnoException) => ({ name, code, message, stack });

/** Writes synchronously, so that an exit loses no line unless the disk is full. Control characters are escaped. */
export const createLog = (fd = 1): Logger & Pick<pino.Logger, 'level'> =>
  pino(
    {
      base: null,
      level: 'warn',
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (level) => ({ level }) },
      serializers: { err: describeError },
      hooks: { streamWrite: escapeControls },
    },
    { write: (line: string) => writeLog(fd, line) },
  );

/** At most `most` lines in `everyMs`. */
interface LogRate {
  readonly most: number;
  readonly everyMs: number;
}

/** Three warnings of one kind are enough to show what they have in common. */
const usual: LogRate = { most: 3, everyMs: 10_000 };
export const hourly: LogRate = { most: 1, everyMs: 3_600_000 };

const windowsOf = new WeakMap<object, Map<string, { sinceMs: number; logged: number; suppressed: number }>>();

/**
 * Counts an event that many requests may cause. Returns null if its line is to be suppressed, else the number of lines suppressed before
 * it. `key`: the kind of event; the number of kinds must be bounded.
 */
export function throttle(
  log: object,
  key: string,
  { most, everyMs }: LogRate,
  nowMs = performance.now(),
): number | null {
  const windows = windowsOf.getOrInsertComputed(log, () => new Map());
  const window = windows.get(key) ?? { sinceMs: nowMs, logged: 0, suppressed: 0 };
  windows.set(key, window);
  if (nowMs - window.sinceMs >= everyMs) Object.assign(window, { sinceMs: nowMs, logged: 0 });
  const { suppressed } = window;
  const isLogged = window.logged < most;
  window.logged += 1;
  window.suppressed = isLogged ? 0 : suppressed + 1;
  return isLogged ? suppressed : null;
}

/** Logs a warning, at most three times in 10 s by default. The next one says how many were left out. */
export function warnRateLimited(
  log: Pick<Logger, 'warn'>,
  key: string,
  fields: object,
  text: string,
  rate = usual,
): void {
  const untold = throttle(log, key, rate);
  if (untold !== null) log.warn(untold === 0 ? fields : { ...fields, untold }, text);
}

/** Logs an exception that has ended one request or connection. A client may be able to cause any number of them. */
export function logException(log: Pick<Logger, 'error'>, err: unknown): void {
  const untold = throttle(log, 'exception', usual);
  if (untold !== null) log.error({ err, ...(untold > 0 && { untold }) }, 'an exception has ended a request');
}

const reasons = {
  headBytes: 'its request line and headers are larger than --head-bytes',
  headerLines: 'it has more header lines than --header-lines',
  cookieBytes: 'its cookies are larger than --cookie-bytes',
  targetBytes: 'its target is longer than --target-bytes',
  bodyBytes: 'its body is larger than --body-bytes',
  chunkExtensionBytes: 'its chunks have more extensions than --chunk-extension-bytes',
  headTimeMs: 'it did not arrive completely within --header-timeout or --request-time',
  bodyRate: 'its body came more slowly than --body-rate for longer than --body-grace',
  writeStallMs:
    'its client read nothing of the response for longer than --send-timeout, or a shortage of connections or memory,',
  answerTimeMs: 'its response began later than --response-timeout',
  answerHeadBytes: 'its response headers are larger than --max-response-header-bytes',
  sessionRequests: 'its session has more requests at a time than --session-requests',
  nodeRequests: 'more requests wait for its node than the queue of --node-requests',
  queueTimeoutMs: 'its node was at the limit of --node-requests for longer than --queue-timeout',
  addressConnections: 'its address has more connections than --address-connections',
  connections: 'there are more connections than --connections',
} as const satisfies { readonly [limit in keyof ClientLimits]?: string };

export type ReportedLimit = keyof typeof reasons;

const reasonOf = (limit: ReportedLimit): string => `${reasons[limit]} allows`;

/** Tells the operator which options refuse requests. The client's error page does not name them. */
export class ClientRefusals {
  readonly #log: Pick<Logger, 'warn'>;
  readonly #lastAt = new Map<ReportedLimit, number>();

  constructor(log: Pick<Logger, 'warn'>) {
    this.#log = log;
  }

  /** Records the refusal for the status, and logs it once an hour. */
  record(limit: ReportedLimit): void {
    processPace.markActive();
    this.#lastAt.set(limit, Date.now());
    warnRateLimited(this.#log, `limit ${limit}`, {}, `refused a request: ${reasonOf(limit)}`, hourly);
  }

  read(): readonly LimitRefusal[] {
    return [...this.#lastAt].map(([limit, at]) => ({ reason: reasonOf(limit), at }));
  }
}

/** Warns, once an hour, of a gRPC call. `sign`: what shows it. The client sees only a protocol error. */
export function warnOfGrpc(log: Pick<Logger, 'warn'>, sign: string): void {
  const text = `${sign}. gRPC is not served, because Limpet speaks only HTTP/1.1 to apps and upstreams: give gRPC a port of its own, or use gRPC-Web or Connect`;
  warnRateLimited(log, sign, {}, text, hourly);
}

/** Warns, once an hour, of a response head that proxies and browsers may refuse. */
export function warnOfLargeHead(log: Pick<Logger, 'warn'>, node: string | null, bytes: number): void {
  const text = 'the headers of a response are larger than 64 KiB: some browsers and proxies refuse such a response';
  warnRateLimited(log, `large head ${node}`, { node, bytes }, text, hourly);
}
