import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { appendLine, type Injected, injectLines, type WriteChunk } from '../http/heads.ts';

/** Node's internal fields for the framing of a response. Null or absent means unknown. */
type FramedResponse = ServerResponse & {
  readonly _contentLength?: number | null;
  readonly _hasBody?: boolean;
  readonly _header?: string | null;
};
/** Unlike `bytesWritten`, `_bytesDispatched` excludes the write in progress. */
type CountingSocket = Socket & { readonly _bytesDispatched?: number };

/** The header lines that Limpet adds to a response. */
export interface AddedLines {
  /** Called when the head is sent, because the view may have changed since the request arrived. */
  lines(): string;
  /** The Set-Cookie line to add, or an empty string. */
  cookieLine?(): string;
  /** Whether that line comes before the app's cookies. */
  readonly isCookieFirst?: boolean;
}

/** How much of the present response on a connection has been sent. It adds Limpet's lines to the head on its way. */
export class ResponseProgress {
  readonly #socket: CountingSocket;
  #isHeadOut = false;
  /** The start of a head that cannot be sent until the app has written more of it. */
  #rest: Buffer | null = null;
  /** Of `socket.bytesWritten`, those that the app has not written for this response: earlier responses, and Limpet's changes to the head. */
  #otherBytes = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Whether any byte of the final response has been sent. */
  get isHeadOut(): boolean {
    return this.#isHeadOut;
  }

  /** Whether the app's response has begun, so that no other can take its place. */
  get hasBegun(): boolean {
    return this.#isHeadOut || this.#rest !== null;
  }

  reset(): void {
    this.#isHeadOut = false;
    this.#rest = null;
  }

  /** Call for each write until the head is out, and send the result. `written` is from the app, and `edited` is what the gate made of it. */
  passHead(added: AddedLines, written: readonly WriteChunk[], edited: readonly WriteChunk[]): readonly WriteChunk[] {
    const whole = this.#rest === null ? edited : [{ chunk: this.#rest, encoding: 'latin1' } as const, ...edited];
    const lines = added.lines();
    const cookie = added.cookieLine?.() ?? '';
    const injected = addLines(added, whole, lines, cookie);
    const growth = lines.length + cookie.length + lengthOf(edited) - lengthOf(written);
    if (injected.head) this.#otherBytes = (this.#socket._bytesDispatched ?? 0) + growth;
    this.#rest = injected.rest;
    this.#isHeadOut = injected.head;
    return injected.chunks;
  }

  /** How many bytes the response is short of its Content-Length. */
  missingBytesOf(response: FramedResponse): number {
    const length = response._contentLength ?? null;
    if (response._hasBody !== true || response.chunkedEncoding || length === null) return 0;
    const bodyBytes = this.#socket.bytesWritten - this.#otherBytes - (response._header?.length ?? 0);
    return Math.max(0, length - bodyBytes);
  }
}

/** As `writableLength` counts it. */
export function lengthOf(chunks: readonly WriteChunk[]): number {
  let length = 0;
  for (const { chunk } of chunks) length += chunk.length;
  return length;
}

/** A head that the app writes by hand in several parts gets the cookie first, because its end is not known yet. */
export function addLines(added: AddedLines, chunks: readonly WriteChunk[], lines: string, cookie = ''): Injected {
  const withCookie = cookie === '' || added.isCookieFirst ? null : appendLine(chunks, cookie);
  return withCookie === null ? injectLines(chunks, lines + cookie) : injectLines(withCookie, lines);
}
