import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { ClientLimits } from '@limpet/core';
import type { ReadProgress } from '../connection/send-queues.ts';
import type { RemotePeer } from '../http/forwarded.ts';
import { readHttp2Head } from '../http/http2-head.ts';
import { renderPage } from '../http/page.ts';
import { buildRequestHead, type HeadOptions, type RefusedRequest, type RequestHead } from '../http/request-head.ts';
import type { BodySource } from '../http/upload.ts';
import { BodyRate } from '../limits/body-rate.ts';
import type { IncomingRequest } from '../proxy/handle-request.ts';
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
  readonly accept: string;
  readonly expect: string | undefined;
  readonly body: BodySource;
  readonly down: Http2Downstream;
  /** A connection that is drained takes no streams. */
  readonly isOpen = true;
  readonly redirectsTo = null;
  readonly #target: string;
  readonly #list: readonly string[];
  readonly #peer: RemotePeer;
  readonly #taking: ReadProgress;
  /** The request has no body (END_STREAM on its headers). */
  readonly #isEnded: boolean;
  readonly #sinceMs = performance.now();
  #pace: BodyRate | null = null;

  constructor({ stream, fields, flags, list }: StreamStart, peer: RemotePeer, taking: ReadProgress) {
    this.method = fields[':method'] ?? '';
    this.accept = fields.accept ?? '';
    this.expect = fields.expect;
    this.#target = fields[':path'] ?? '';
    this.#list = list;
    this.#peer = peer;
    this.#taking = taking;
    this.#isEnded = (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0;
    let isWhole = this.#isEnded;
    this.body = {
      stream,
      bytesRead: 0,
      get isWhole() {
        return isWhole;
      },
    };
    this.down = new Http2Downstream(stream, this.body);
    // Node also emits 'end' for a reset stream. A body that ends after its response does not count as complete either.
    stream.once('end', () => {
      isWhole = !stream.closed && !this.down.isEnded;
    });
  }

  get asked(): LoggedRequest {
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

  /** Aborts the request if its client sends or reads too slowly. `passedMs`: time since the last check. */
  look(limits: ClientLimits, passedMs: number, nowMs: number): void {
    const { waitsSinceMs } = this.down;
    if (waitsSinceMs !== null && this.#taking.isStalled(waitsSinceMs, limits.writeStallMs, nowMs)) this.down.cut();
    else if (this.#isLate(limits, nowMs) || this.#isDripping(limits, passedMs))
      this.down.breakOff(renderPage('LIMPET_REQUEST_TIMEOUT', { accept: this.accept }));
  }

  #isLate({ requestTimeMs }: ClientLimits, nowMs: number): boolean {
    return requestTimeMs > 0 && !this.body.isWhole && nowMs - this.#sinceMs >= requestTimeMs;
  }

  /** Whether the body arrives too slowly. A paused stream waits for the worker, which is not the client's fault. */
  #isDripping(limits: ClientLimits, passedMs: number): boolean {
    const { stream, isWhole, bytesRead } = this.body;
    if (isWhole || stream.readableEnded || stream.readableFlowing !== true) return false;
    if (this.#pace !== null) return this.#pace.isTooSlow(bytesRead, limits, passedMs);
    this.#pace = new BodyRate(bytesRead, limits);
    return false;
  }
}
