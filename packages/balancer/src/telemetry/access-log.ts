import { closeSync, openSync, writeSync } from 'node:fs';
import type { AccessLogSettings } from '@limpet/core';
import type { TrustedProxies } from '../http/addresses.ts';
import { addressIn, clientOf } from '../http/forwarded.ts';
import type { RawHead, RequestHead } from '../http/request-head.ts';
import { escapeControls, type Logger, throttle } from '../log/log.ts';
import type { ParserKind, ResponseStats, RouteSummary } from './traffic.ts';

export type LoggedRequest = Pick<RawHead, 'method' | 'url' | 'httpVersion' | 'address' | 'rawHeaders'>;

/** The same of a head of the fast lane, with only the lines that are logged. */
export function loggedOf({ method, path, client, lines }: RequestHead): LoggedRequest {
  const rawHeaders: string[] = [];
  for (const name of ['referer', 'user-agent', 'x-request-id']) {
    const value = lines.first(name);
    if (value !== undefined) rawHeaders.push(name, value);
  }
  return { method, url: path, httpVersion: '1.1', address: addressIn(client), rawHeaders };
}

/** Longer values are truncated, because the client controls their length. */
const charactersMax = 512;
/** Write errors are logged at most this often. */
const troubleEveryMs = 60_000;

/**
 * Logs every request, or a sample. Of the headers, only Referer, User-Agent and X-Request-Id are logged. Query strings are removed, because
 * they contain tokens, search terms and names.
 */
export class AccessLog {
  readonly #log: Pick<Logger, 'error'>;
  #settings: AccessLogSettings | null = null;
  #trust: TrustedProxies = () => false;
  #file: LineFile | null = null;

  constructor(log: Pick<Logger, 'error'>) {
    this.#log = log;
  }

  /** New settings apply from the next line. `trust`: the proxies whose X-Forwarded-For is used. */
  applySettings(settings: AccessLogSettings | null, trust: TrustedProxies): void {
    this.#settings = settings;
    this.#trust = trust;
    if (settings?.file === this.#file?.path) return;
    this.close();
    this.#file = settings === null ? null : new LineFile(settings.file, (error, lost) => this.#report(error, lost));
  }

  /** Failed requests are always logged; others are sampled. */
  wants(status: number): boolean {
    const settings = this.#settings;
    if (settings === null) return false;
    return status === 0 || status >= 500 || settings.sample >= 1 || Math.random() < settings.sample;
  }

  write(
    logged: LoggedRequest,
    lane: ParserKind,
    response: ResponseStats,
    route: RouteSummary | null,
    ms: number,
  ): void {
    const settings = this.#settings;
    if (settings === null) return;
    const line = lineOf(logged, clientOf(logged.address, logged.rawHeaders, this.#trust), lane, response, route, ms);
    this.#file?.write(settings.format === 'json' ? `${escapeControls(JSON.stringify(line))}\n` : formatCombined(line));
  }

  /** Flushes and closes the file. The next line reopens it by name. */
  close(): void {
    this.#file?.close();
  }

  #report(error: unknown, lost: number): void {
    if (throttle(this, 'write', { most: 1, everyMs: troubleEveryMs }) !== null)
      this.#log.error({ err: error, lost }, 'the access log cannot be written');
  }
}

/**
 * One line of the JSON format.
 * @public
 */
export type AccessLogEntry = ReturnType<typeof lineOf>;

function lineOf(
  { method, url, httpVersion, rawHeaders }: LoggedRequest,
  address: string,
  lane: ParserKind,
  { status, bytes }: ResponseStats,
  route: RouteSummary | null,
  ms: number,
) {
  const request = route?.id ?? null;
  const { node = null, retries = 0 } = route?.attempts ?? {};
  const referer = valueIn(rawHeaders, 'referer');
  return {
    time: new Date().toISOString(),
    request,
    address,
    method: cut(method),
    path: cut(withoutSecrets(url)),
    protocol: `HTTP/${httpVersion}`,
    // nginx's status for a client that left before the response.
    status: status === 0 ? 499 : status,
    bytes,
    durationMs: Math.round(ms * 10) / 10,
    node,
    lane,
    retries,
    referer: referer === null ? null : withoutSecrets(referer),
    agent: valueIn(rawHeaders, 'user-agent'),
    clientRequest: valueIn(rawHeaders, 'x-request-id'),
  };
}

const cut = (text: string): string => text.slice(0, charactersMax);
/** Removes the query, the fragment, path parameters (`;jsessionid=`) and credentials from a URL. */
function withoutSecrets(address: string): string {
  // Fast path for most URLs.
  if (!/[?#;@]/.test(address)) return address;
  return address
    .replace(/[?#].*$/s, '')
    .replace(/;[^/]*/g, '')
    .replace(/\/\/[^/]*@/, '//');
}

function valueIn(rawHeaders: readonly string[], wanted: string): string | null {
  for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] ?? '';
    if (name.length === wanted.length && name.toLowerCase() === wanted) return cut(rawHeaders[at + 1] ?? '');
  }
  return null;
}

const months = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];
/** The combined format of nginx and Apache, followed by request id, node, lane, seconds and retries. */
function formatCombined(line: AccessLogEntry): string {
  const { time, request, address, method, path, protocol, status, bytes, durationMs, node, lane, retries } = line;
  const day = `${time.slice(8, 10)}/${months[Number(time.slice(5, 7)) - 1]}/${time.slice(0, 4)}`;
  const common = `${address} - - [${day}:${time.slice(11, 19)} +0000] "${quote(`${method} ${path} ${protocol}`)}" ${status} ${bytes}`;
  const client = `"${quote(line.referer ?? '-')}" "${quote(line.agent ?? '-')}"`;
  return `${common} ${client} ${request ?? '-'} ${node ?? '-'} ${lane} ${(durationMs / 1000).toFixed(4)} ${retries}\n`;
}

/** Escapes, as nginx does, characters that could end a value or the line. */
const quote = (text: string): string =>
  text.replace(/[^\x20-\x7e]|["\\]/g, (odd) =>
    [...Buffer.from(odd, 'latin1')].map((byte) => `\\x${byte.toString(16).toUpperCase().padStart(2, '0')}`).join(''),
  );

/** Buffered lines are flushed at this size. */
const batchCharacters = 32 * 1024;
/** Buffered lines are flushed after this time at the latest. */
const flushMs = 100;

/**
 * Appends to a file that several processes share. Each write contains whole lines, so lines do not interleave. Writes are synchronous, so
 * flushed lines survive a crash of this process.
 */
class LineFile {
  readonly path: string;
  readonly #trouble: (error: unknown, lost: number) => void;
  #fd: number | null = null;
  #waiting = '';
  #count = 0;
  #timer: NodeJS.Timeout | null = null;

  /** `trouble` gets a write error and the number of lost lines. They are not kept, because the disk may be full for days. */
  constructor(path: string, trouble: (error: unknown, lost: number) => void) {
    this.path = path;
    this.#trouble = trouble;
  }

  /** `line` ends with its newline. */
  write(line: string): void {
    this.#waiting += line;
    this.#count += 1;
    if (this.#waiting.length >= batchCharacters) this.flush();
    else this.#timer ??= setTimeout(() => this.flush(), flushMs).unref();
  }

  flush(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    if (this.#count === 0) return;
    const [bytes, count] = [Buffer.from(this.#waiting), this.#count];
    this.#waiting = '';
    this.#count = 0;
    try {
      this.#fd ??= openSync(this.path, 'a', 0o600);
      let written = 0;
      while (written < bytes.length) written += writeSync(this.#fd, bytes, written);
    } catch (error) {
      this.#trouble(error, count);
    }
  }

  /** Flushes and closes the file. The next line reopens it by name. */
  close(): void {
    this.flush();
    if (this.#fd !== null) closeSync(this.#fd);
    this.#fd = null;
  }
}
