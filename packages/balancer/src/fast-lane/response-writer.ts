import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { type BodyChunk, bufferOf, textBytesMax } from '../http/body-chunk.ts';
import type { Downstream } from '../http/downstream.ts';
import { formatLines, HeaderLines } from '../http/header-lines.ts';
import type { ResponseHead } from '../http/response-head.ts';

/** Joined with their head into one write; larger pieces are not worth the copy. */
const joinedBytesMax = 64 * 1024;

/**
 * The response to one request, written as node:http would write it: the same lines in the same order, for a client that speaks HTTP/1.1 and
 * has sent its whole request.
 */
export class ResponseWriter implements Downstream {
  isGone = false;
  onGone: (() => void) | null = null;
  onDrain: (() => void) | null = null;
  /** The connection ends with this response. */
  isLast: boolean;
  /** The whole response has been written to the socket. */
  isWritten = false;
  status = 0;
  sinceMs = 0;
  bytes = 0;
  readonly #socket: Socket;
  readonly #isHead: boolean;
  readonly #keptMs: number;
  /** The head, buffered so that it is written together with the body. */
  #waiting = '';
  #isChunked = false;
  /** Writes to a TLS socket that have not completed. */
  #tlsWrites = 0;
  #onSent: (() => void) | null = null;

  constructor(
    socket: Socket,
    { method, isLast }: { readonly method: string; readonly isLast: boolean },
    keptMs: number,
  ) {
    this.#socket = socket;
    this.#isHead = method === 'HEAD';
    this.isLast = isLast;
    this.#keptMs = keptMs;
  }

  get connection(): Socket {
    return this.#socket;
  }

  interim(status: number, lines: readonly string[]): void {
    this.#send(`${statusLine(status, '')}${formatLines(lines)}\r\n`);
  }

  head(status: number, statusText: string, lines: readonly string[], isUntilClose = false): void {
    this.#begin(status, statusText, HeaderLines.ofList(lines), isUntilClose);
  }

  whole({ status, statusText, fields }: ResponseHead, body: readonly BodyChunk[]): void {
    this.#begin(status, statusText, fields, false);
    for (const chunk of body) {
      if (typeof chunk !== 'string' || this.#isChunked) this.write(bufferOf(chunk));
      else if (!this.isGone) {
        this.bytes += chunk.length;
        this.#waiting += chunk;
      }
    }
    this.end();
  }

  #begin(status: number, statusText: string, lines: HeaderLines, isUntilClose: boolean): void {
    this.status = status;
    this.sinceMs = performance.now();
    const hasBody = !this.#isHead && status !== 204 && status !== 304;
    this.isLast ||= isUntilClose;
    this.#isChunked = hasBody && !isUntilClose && !lines.has('content-length');
    const date = lines.has('date') ? '' : `Date: ${new Date().toUTCString()}\r\n`;
    const coding = this.#isChunked ? 'Transfer-Encoding: chunked\r\n' : '';
    const end = this.isLast ? 'Connection: close\r\n' : keptLines(this.#keptMs);
    this.#waiting = `${statusLine(status, statusText)}${lines.text}${end}${date}${coding}\r\n`;
  }

  flush(): void {
    // A turn later: a body that came with the head goes out in one piece with it.
    setImmediate(() => this.#writeHead());
  }

  write(chunk: Buffer): boolean {
    if (this.isGone || chunk.length === 0) return true;
    this.bytes += chunk.length;
    if (!this.#isChunked) return this.#join(chunk);
    const size = `${chunk.length.toString(16)}\r\n`;
    this.#waiting += size;
    if (chunk.length < textBytesMax) {
      const text = `${this.#waiting}${chunk.toString('latin1')}\r\n`;
      this.#waiting = '';
      return this.#send(text);
    }
    this.#join(chunk);
    return this.#send('\r\n');
  }

  end(): void {
    if (this.#isChunked) this.#waiting += '0\r\n\r\n';
    this.#writeHead();
    this.isWritten = true;
  }

  cut(): void {
    this.#socket.destroy();
  }

  /** Calls back when the kernel has all that was written, or the socket has failed. */
  whenSent(sent: () => void): void {
    if (this.#tlsWrites > 0) this.#onSent = sent;
    else this.#socket.write('', sent);
  }

  /** A plain write usually completes at once, and a callback would cost a tick. A TLS write completes later, so it gets one. */
  #send(data: string | Buffer): boolean {
    if (!(this.#socket instanceof TLSSocket)) return this.#socket.write(data, 'latin1');
    this.#tlsWrites += 1;
    return this.#socket.write(data, 'latin1', () => {
      this.#tlsWrites -= 1;
      if (this.#tlsWrites === 0) this.#onSent?.();
    });
  }

  #writeHead(): void {
    if (this.#waiting === '' || this.isGone) return;
    this.#send(this.#waiting);
    this.#waiting = '';
  }

  /** Writes the buffered head and the chunk, in one piece where that is cheaper. */
  #join(chunk: Buffer): boolean {
    const head = this.#waiting;
    this.#waiting = '';
    if (head === '') return this.#send(chunk);
    if (chunk.length > joinedBytesMax) {
      this.#send(head);
      return this.#send(chunk);
    }
    const bytes = Buffer.allocUnsafe(head.length + chunk.length);
    bytes.write(head, 'latin1');
    chunk.copy(bytes, head.length);
    return this.#send(bytes);
  }
}

function statusLine(status: number, text: string): string {
  if (status === 200 && text === 'OK') return 'HTTP/1.1 200 OK\r\n';
  return `HTTP/1.1 ${status} ${text === '' ? (STATUS_CODES[status] ?? 'unknown') : text}\r\n`;
}

let kept = { ms: -1, lines: '' };

/** The lines that tell a client how long its connection stays open. */
function keptLines(ms: number): string {
  if (ms === kept.ms) return kept.lines;
  const seconds = Math.floor(ms / 1000);
  kept = {
    ms,
    lines: ['Connection: keep-alive\r\n', seconds > 0 ? `Keep-Alive: timeout=${seconds}\r\n` : ''].join(''),
  };
  return kept.lines;
}
