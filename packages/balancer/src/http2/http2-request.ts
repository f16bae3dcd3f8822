import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { ClientLimits } from '@limpet/config';
import type { ReadProgress } from '../connection/send-queues.ts';
import { pageWithHeaders, type WithResponseHeaders } from '../http/configured-headers.ts';
import { withoutSpace } from '../http/fields.ts';
import type { RemotePeer } from '../http/forwarded.ts';
import { fieldNameOf } from '../http/header-lines.ts';
import { renderPage } from '../http/page.ts';
import { BodyRate, type BodySource } from '../http/request-body.ts';
import {
  buildRequestHead,
  type HeadOptions,
  httpMethods,
  type RawHead,
  type RefusedRequest,
  type RequestHead,
} from '../http/request-head.ts';
import { streamWindowBytes } from '../limits/limits.ts';
import type { ReportedLimit } from '../log/log.ts';
import type { ConnectionCache } from '../proxy/connection-cache.ts';
import type { IncomingRequest, RequestTurn } from '../proxy/handle-request.ts';
import type { LoggedRequest } from '../telemetry/access-log.ts';
import { Http2Downstream } from './http2-downstream.ts';

export interface StreamStart {
  readonly stream: ServerHttp2Stream;
  readonly fields: IncomingHttpHeaders;
  readonly flags: number;
  /** The fields as they came: name and value alternating. */
  readonly list: readonly string[];
}

export class Http2Request implements IncomingRequest {
  readonly method: string;
  readonly isEncrypted = true;
  readonly accept: string;
  readonly expect: string | undefined;
  readonly body: BodySource;
  readonly down: Http2Downstream;
  /** A connection that is drained takes no streams. */
  readonly isOpen = true;
  readonly redirectsTo = null;
  /** Its body may be larger than the usual window of a stream. */
  readonly mayBeLarge: boolean;
  readonly cache: ConnectionCache;
  turn: RequestTurn | undefined = undefined;
  readonly #target: string;
  readonly #list: readonly string[];
  readonly #peer: RemotePeer;
  readonly #progress: ReadProgress;
  /** The request has no body (END_STREAM on its headers). */
  readonly #isEnded: boolean;
  readonly #sinceMs = performance.now();
  #rate: BodyRate | null = null;

  constructor(
    { stream, fields, flags, list }: StreamStart,
    peer: RemotePeer,
    progress: ReadProgress,
    cache: ConnectionCache,
    isAlone: () => boolean,
  ) {
    this.cache = cache;
    this.method = fields[':method'] ?? '';
    this.accept = fields.accept ?? '';
    this.expect = fields.expect && withoutSpace(fields.expect);
    this.#target = fields[':path'] ?? '';
    this.#list = list;
    this.#peer = peer;
    this.#progress = progress;
    this.#isEnded = (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0;
    this.mayBeLarge = !this.#isEnded && !(Number(fields['content-length']) <= streamWindowBytes);
    this.body = this.#isEnded ? { stream, bytesRead: 0, isWhole: true } : openBody(stream, () => this.down.isEnded);
    this.down = new Http2Downstream(stream, this.body, fields.te !== undefined, isAlone);
  }

  get logged(): LoggedRequest {
    const { method } = this;
    return { method, url: this.#target, httpVersion: '2.0', address: this.#peer.address, rawHeaders: this.#list };
  }

  readHead(options: HeadOptions): RequestHead | RefusedRequest {
    const raw = readHttp2Head(this.#list, this.#isEnded, this.#peer);
    return 'kind' in raw ? raw : buildRequestHead(raw, options);
  }

  askForBody(): void {
    this.down.interim(constants.HTTP_STATUS_CONTINUE, []);
  }

  /** Not needed: streams are framed independently. */
  beLast(): void {}

  /**
   * Aborts the request if its client sends or reads too slowly, and returns that limit. `sentAtMs`: when its connection last sent a part
   * of any response. `passedMs`: time since the last check.
   */
  checkTimeouts(
    limits: ClientLimits & WithResponseHeaders,
    sentAtMs: number,
    passedMs: number,
    nowMs: number,
  ): ReportedLimit | null {
    const sinceMs = this.down.pausesSinceMs(sentAtMs, limits.writeStallMs);
    if (sinceMs !== null && this.#progress.isStalled(sinceMs, limits.writeStallMs, nowMs)) {
      this.down.cut();
      return 'writeStallMs';
    }
    const limit = this.#isLate(limits, nowMs) ? 'headTimeMs' : this.#isDripping(limits, passedMs) ? 'bodyRate' : null;
    if (limit !== null)
      this.down.breakOff(pageWithHeaders(renderPage('LIMPET_REQUEST_TIMEOUT', { accept: this.accept }), limits, true));
    return limit;
  }

  #isLate({ requestTimeMs }: ClientLimits, nowMs: number): boolean {
    return requestTimeMs > 0 && !this.body.isWhole && nowMs - this.#sinceMs >= requestTimeMs;
  }

  /** Whether the body arrives too slowly. A paused stream waits for the worker, which is not the client's fault. */
  #isDripping(limits: ClientLimits, passedMs: number): boolean {
    const { stream, isWhole, bytesRead } = this.body;
    if (isWhole || stream.readableEnded || stream.readableFlowing !== true) return false;
    if (this.#rate !== null) return this.#rate.isTooSlow(bytesRead, limits, passedMs);
    this.#rate = new BodyRate(bytesRead, limits);
    return false;
  }
}

/**
 * Node also emits 'end' for a reset stream, and its client ends a stream just before it resets it. So a body is whole if the stream is
 * still open at 'end'. After the response the body's own end closes the stream, so there it is enough that the client has sent that end.
 * That holds only for an app that reads on: a request that the balancer has refused must not run.
 */
function openBody(stream: ServerHttp2Stream, hasResponded: () => boolean): BodySource {
  let hasLastFrame = false;
  let isRead = false;
  const { push } = stream;
  const watchPush: typeof push = (chunk) => {
    hasLastFrame ||= chunk === null && !stream.closed;
    return push.call(stream, chunk);
  };
  stream.push = watchPush;
  stream.once('end', () => {
    isRead = !stream.closed && !hasResponded();
  });
  return {
    stream,
    bytesRead: 0,
    get isWhole() {
      return isRead || (hasLastFrame && this.upload !== undefined && hasResponded());
    },
  };
}

/** Names and values must also be valid in HTTP/1.1, or one line could become two (RFC 9113 §8.2.1, §10.3). */
const valuePattern = /^[\t\x20-\x7e\x80-\xff]*$/;
const methodPattern = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;
/** Only characters that an HTTP/1.1 request line allows: the worker's parser would reject others, without echoing the request id. */
const targetPattern = /^[\x21-\x7e]+$/;

const pseudoNames = new Set([':method', ':scheme', ':authority', ':path']);
/** Fields of a connection, which HTTP/2 does not have (RFC 9113 §8.2.2). */
const connectionNames = new Set(['connection', 'proxy-connection', 'keep-alive', 'transfer-encoding', 'upgrade']);

const bad = (what: string): RefusedRequest => ({ kind: 'refused', code: 'LIMPET_BAD_REQUEST', what });

/**
 * Converts an HTTP/2 header list (alternating name and value) to an HTTP/1.1 head, or refuses it. Repeats the checks of nghttp2 that matter
 * for security, and adds those that a general library leaves out (RFC 9113 §8.2, §8.3).
 */
export function readHttp2Head(list: readonly string[], isEnded: boolean, peer: RemotePeer): RawHead | RefusedRequest {
  const pseudo = new Map<string, string>();
  const rawHeaders = ['Host', ''];
  let host: string | null = null;
  let cookieAt = -1;
  for (let at = 0; at + 1 < list.length; at += 2) {
    const name = list[at] ?? '';
    if (name.startsWith(':')) {
      if (!pseudoNames.has(name) || pseudo.has(name) || rawHeaders.length > 2 || host !== null)
        return bad('the pseudo-header fields');
      pseudo.set(name, list[at + 1] ?? '');
      continue;
    }
    // RFC 9113 §8.2.1 forbids these spaces, but clients that could send them in HTTP/1.1 still do.
    const value = withoutSpace(list[at + 1] ?? '');
    const { isToken, lower } = fieldNameOf(name);
    if (name === '' || !isToken || name !== lower || !valuePattern.test(value)) return bad('a header field');
    if (connectionNames.has(name)) return bad('a connection-specific field in HTTP/2');
    if (name === 'te' && value.toLowerCase() !== 'trailers') return bad('the TE');
    if (name === 'host') {
      if (host !== null) return bad('several Host fields');
      host = value;
    } else if (name === 'cookie' && cookieAt >= 0) {
      // Split cookie fields are joined, and count as one line (RFC 9113 §8.2.3).
      rawHeaders[cookieAt] = `${rawHeaders[cookieAt]}; ${value}`;
    } else {
      rawHeaders.push(name, value);
      if (name === 'cookie') cookieAt = rawHeaders.length - 1;
    }
  }
  const method = pseudo.get(':method') ?? '';
  const path = pseudo.get(':path') ?? '';
  if (!methodPattern.test(method)) return bad('the :method');
  // Neither plain nor extended CONNECT is supported (RFC 9113 §8.5, RFC 8441).
  if (method === 'CONNECT') return { kind: 'refused', code: 'LIMPET_METHOD', what: method };
  if (!httpMethods.has(method)) return { kind: 'refused', code: 'LIMPET_METHOD_UNKNOWN', what: '' };
  if (pseudo.get(':scheme')?.toLowerCase() !== 'https') return bad('the :scheme');
  if (!targetPattern.test(path) || !(path.startsWith('/') || path === '*')) return bad('the :path');
  const authority = pseudo.get(':authority') ?? host ?? '';
  if (host !== null && host.toLowerCase() !== authority.toLowerCase()) return bad('Host and :authority differ');
  rawHeaders[1] = authority;
  const { address, port, isSecure } = peer;
  return {
    method,
    url: path,
    httpVersion: '2.0',
    rawHeaders,
    body: isEnded ? 'ended' : 'open',
    address,
    port,
    isSecure,
  };
}
