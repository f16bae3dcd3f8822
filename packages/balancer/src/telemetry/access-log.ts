import type { AccessLogSettings } from '@limpet/core';
import type { TrustedProxies } from '../http/addresses.ts';
import { clientOf } from '../http/forwarded.ts';
import type { RawHead } from '../http/request-head.ts';
import { escapeControls, type Logger } from '../log/log.ts';
import { LineFile } from './line-file.ts';
import type { ParserKind, ResponseStats, RouteSummary } from './traffic.ts';

/** A request as its line names it. */
export type LoggedRequest = Pick<RawHead, 'method' | 'url' | 'httpVersion' | 'address' | 'rawHeaders'>;

/** A longer value is cut: a line is for people, and its sender chooses its length. */
const charactersMax = 512;
/** The same trouble with the file is told at most this often. */
const troubleEveryMs = 60_000;

/**
 * One line for each request, or for some of them. It has no cookie, no header but the two below, and of an address only what stands
 * before the `?`: behind it are tokens of log-ins and resets, search words and names.
 */
export class AccessLog {
  readonly #log: Pick<Logger, 'error'>;
  #settings: AccessLogSettings | null = null;
  #trust: TrustedProxies = () => false;
  #file: LineFile | null = null;
  #toldAt = Number.NEGATIVE_INFINITY;

  constructor(log: Pick<Logger, 'error'>) {
    this.#log = log;
  }

  /** New settings hold for the next line. `trust`: whose word on the client's address is taken. */
  follow(settings: AccessLogSettings | null, trust: TrustedProxies): void {
    this.#settings = settings;
    this.#trust = trust;
    if (settings?.file === this.#file?.path) return;
    this.close();
    this.#file = settings === null ? null : new LineFile(settings.file, (error, lost) => this.#tell(error, lost));
  }

  /** Whether a request that was answered with this status gets a line: all that failed do, of the others a share. */
  wants(status: number): boolean {
    const settings = this.#settings;
    if (settings === null) return false;
    return status === 0 || status >= 500 || settings.sample >= 1 || Math.random() < settings.sample;
  }

  write(asked: LoggedRequest, reader: ParserKind, answered: ResponseStats, way: RouteSummary | null, ms: number): void {
    const settings = this.#settings;
    if (settings === null) return;
    const line = lineOf(asked, clientOf(asked.address, asked.rawHeaders, this.#trust), reader, answered, way, ms);
    this.#file?.write(settings.format === 'json' ? formatJson(line) : formatCombined(line));
  }

  /** Writes what waits, and leaves the file: the next line opens the one that has its name then. */
  close(): void {
    this.#file?.close();
  }

  #tell(error: unknown, lost: number): void {
    const now = performance.now();
    if (now - this.#toldAt < troubleEveryMs) return;
    this.#toldAt = now;
    this.#log.error({ err: error, lost }, 'the access log cannot be written');
  }
}

/** One line, before it has a format. */
type AccessLogEntry = ReturnType<typeof lineOf>;

function lineOf(
  { method, url, httpVersion, rawHeaders }: LoggedRequest,
  address: string,
  lane: ParserKind,
  { status, bytes }: ResponseStats,
  way: RouteSummary | null,
  ms: number,
) {
  const { id: request = null, node = null, retries = 0 } = way ?? {};
  const referer = valueIn(rawHeaders, 'referer');
  return {
    time: new Date().toISOString(),
    ...{ request, address, method: cut(method), path: cut(withoutSecrets(url)), protocol: `HTTP/${httpVersion}` },
    // The word of nginx for a client that left before there was an answer.
    status: status === 0 ? 499 : status,
    ...{ bytes, durationMs: Math.round(ms * 10) / 10, node, lane, retries },
    referer: referer === null ? null : withoutSecrets(referer),
    agent: valueIn(rawHeaders, 'user-agent'),
    /** What the client, or a proxy in front, calls the request. */
    clientRequest: valueIn(rawHeaders, 'x-request-id'),
  };
}

const cut = (text: string): string => text.slice(0, charactersMax);
/** Without what stands behind the path, parameters in it (`;jsessionid=`), and the name and password that may stand before a host. */
function withoutSecrets(address: string): string {
  // Most have nothing of these.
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

const formatJson = (line: AccessLogEntry): string => escapeControls(JSON.stringify(line));

const months = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];
/** As nginx and Apache write it, and behind that: request id, node, lane, seconds, retries. */
function formatCombined(line: AccessLogEntry): string {
  const { time, request, address, method, path, protocol, status, bytes, durationMs, node, lane, retries } = line;
  const day = `${time.slice(8, 10)}/${months[Number(time.slice(5, 7)) - 1]}/${time.slice(0, 4)}`;
  const common = `${address} - - [${day}:${time.slice(11, 19)} +0000] "${quote(`${method} ${path} ${protocol}`)}" ${status} ${bytes}`;
  const client = `"${quote(line.referer ?? '-')}" "${quote(line.agent ?? '-')}"`;
  return `${common} ${client} ${request ?? '-'} ${node ?? '-'} ${lane} ${(durationMs / 1000).toFixed(4)} ${retries}`;
}

/** What could end a value early, or the line, as nginx writes it. */
const quote = (text: string): string =>
  text.replace(/[^\x20-\x7e]|["\\]/g, (odd) =>
    [...Buffer.from(odd, 'latin1')].map((byte) => `\\x${byte.toString(16).toUpperCase().padStart(2, '0')}`).join(''),
  );
