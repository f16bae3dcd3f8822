import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { isChunked, withoutSpace } from '../http/fields.ts';
import {
  commonLength,
  headEnd,
  isBodiless,
  isConnectionAuthChallenge,
  isHeadPrefix,
  readLines,
  repairedHeader,
  statusLine,
  withCrlf,
} from '../http/response-head.ts';
import { plainHeadBytesMax } from '../limits/limits.ts';

/**
 * Node's parser refuses a response with both a Content-Length and chunks, or with the same Content-Length twice. Its lenient mode would
 * allow that, and much else. So the heads of responses are read here first, and the parser gets them with one framing (RFC 9112 §6.3). All
 * other faults of a head are left to the parser.
 */
class HeadNormalizer {
  readonly #push: Socket['push'];
  /** Method of the request whose response is awaited; null: the next bytes are no head. */
  #method: string | null = null;
  /** The connection serves one client only. */
  #isOwn = false;
  /** The beginning of a head that has not arrived whole. */
  #held: Buffer | null = null;

  constructor(socket: Socket) {
    this.#push = socket.push.bind(socket);
    socket.push = (chunk: Buffer | null, encoding?: BufferEncoding) =>
      this.#method === null ? this.#push(chunk, encoding) : this.#read(chunk, this.#method);
  }

  /** A request with this method is about to be sent. `isOwn`: on a connection that serves one client only. */
  begin(method: string, isOwn: boolean): void {
    this.#method = method;
    this.#isOwn = isOwn;
  }

  #read(chunk: Buffer | null, method: string): boolean {
    const held = this.#held;
    this.#held = null;
    if (chunk === null) {
      if (held !== null) this.#push(held);
      return this.#push(null);
    }
    const received = held === null ? chunk : Buffer.concat([held, chunk]);
    const bytes = withCrlf(received);
    const end = bytes.indexOf(headEnd);
    if (end === -1 && bytes.length <= plainHeadBytesMax && isHeadPrefix(bytes)) {
      this.#held = received;
      return true;
    }
    const head = end === -1 ? '' : bytes.toString('latin1', 0, end);
    if (interim.test(head)) {
      const nextAt = end + headEnd.length;
      // undici takes a 100 for an invalid response, and the client does not need it.
      const isTaken = head.startsWith('100', 9) || this.#push(bytes.subarray(0, nextAt));
      return nextAt === bytes.length ? isTaken : this.#read(bytes.subarray(nextAt), method);
    }
    this.#method = null;
    const normal = normalizeHead(method, head);
    const marked = normal === head ? head : `${normal}\r\n${repairedHeader}: 1`;
    const plain = (this.#isOwn ? marked : closeBehindChallenge(marked)).replace(paddedLength, '$1');
    return this.#push(plain === head ? bytes : Buffer.concat([Buffer.from(plain, 'latin1'), bytes.subarray(end)]));
  }
}

/** Another head follows it: any status below 200 but 101. */
const interim = /^HTTP\/1\.[01] 1(?!01)[0-9]{2}(?:[ \r]|$)/;
const lengthLine = /^content-length:/i;
/** undici counts the blanks behind a length as digits, and then finds the body too short. */
const paddedLength = /(\r\ncontent-length:[ \t]*[0-9]+) +(?=\r\n|$)/i;

/** The head of a response with one framing, if it has several and there is one way to read them; any other as it is. */
export function normalizeHead(method: string, head: string): string {
  const [first = '', ...rest] = head.split('\r\n');
  const status = Number(statusLine.exec(first)?.[1]);
  // A 101 has no body. Its Content-Length is left in, because it is a reason to refuse the tunnel.
  const lines = Number.isNaN(status) || status === 101 ? null : readLines(head, first.length + 2);
  if (lines === null) return head;
  const valuesOf = (wanted: string): readonly string[] =>
    lines.filter((_, at) => at % 2 === 1 && lines[at - 1]?.toLowerCase() === wanted).map(withoutSpace);
  const lengths = valuesOf('content-length');
  const codings = valuesOf('transfer-encoding');
  const isPlain = lengths.length === 0 || (codings.length === 0 && /^[0-9]+$/.test(lengths.join()));
  const isCertain = isBodiless(method, status) || codings.every(isChunked);
  const length = codings.length === 0 ? commonLength(lengths) : null;
  if (isPlain || !isCertain || (length === null && codings.length === 0 && !isBodiless(method, status))) return head;
  const others = rest.filter((line) => !lengthLine.test(line));
  return [first, ...others, ...(length === null ? [] : [`Content-Length: ${length}`])].join('\r\n');
}

/** Adds `Connection: close` to an NTLM or Negotiate challenge: the connection may be half authenticated, and must not be shared. */
function closeBehindChallenge(head: string): string {
  if (!/^HTTP\/1\.[01] 40[17]/.test(head)) return head;
  const lines = readLines(head, head.indexOf('\r\n') + 2) ?? [];
  return isConnectionAuthChallenge(Number(head.slice(9, 12)), lines) ? `${head}\r\nConnection: close` : head;
}

const heads = new WeakMap<object, HeadNormalizer>();

interface SentHeadersMessage {
  readonly request: { readonly method: string; readonly reset: boolean | null };
  readonly socket: object;
}

/** undici publishes each request with its socket just before it writes the first byte. */
subscribe('undici:client:sendHeaders', (message) => {
  const { request, socket } = message as SentHeadersMessage;
  heads.get(socket)?.begin(request.method, request.reset === false);
});

/** Reads the heads of responses on this connection before the parser. For undici's requests `begin` is called above. */
export function readHeadsFirst(socket: Socket): HeadNormalizer {
  const own = new HeadNormalizer(socket);
  heads.set(socket, own);
  return own;
}
