import type { BodyChunk, ByteRange } from '../connection/bytes.ts';
import type { Upload } from '../http/request-body.ts';
import type { OutgoingHead } from '../http/request-head.ts';
import type { ResponseHead } from '../http/response-head.ts';

/* What every client for upstreams takes and reports. */

/** Sends a request and reports its response: a `ConnectionPool`, an `UndiciClient`, or a client's `WebSocketUpgrade`. */
export interface UpstreamClient {
  /** Throws if the head is not safe to write. Nothing was sent then. */
  send(request: OutgoingRequest): void;
}

/** A request as it is written, and the handler of its response. */
export interface OutgoingRequest {
  readonly head: OutgoingHead;
  /** Written after all lines of the client; null: the upstream gets no request id. */
  readonly requestId: ByteRange | null;
  /** The lines after the request id, each with its CRLF. */
  readonly lastLines: string;
  readonly body: Buffer | Upload;
  /** For the response head; 0: none. */
  readonly timeoutMs: number;
  readonly needsNewConnection?: boolean;
  readonly handler: ResponseHandler;
}

/** Controls one exchange. Does nothing once that is over: the connection then carries another one. */
export interface ExchangeController {
  /** If the worker dies before it has read the request, the exchange fails with `unreadError`. */
  readonly provesUnread?: boolean;
  /** The connection has carried an earlier request, so the upstream may have closed it meanwhile. */
  readonly isReused?: boolean;
  /** An upload goes on after the app's response. */
  readonly finishesUploads?: boolean;
  abort(reason: Error): void;
  /** Half-closes the connection. The response is still read, and the connection is not used again. */
  hangUp(): void;
  pause(): void;
  resume(): void;
}

/** Receives a response. The balancer's one handler is `Attempt`, in the layer above, and the relay's is `Exchange`. */
export interface ResponseHandler {
  /** There is a connection, and the request is about to be written. */
  started(control: ExchangeController): void;
  /** Also called for interim responses. */
  head(head: ResponseHead): void;
  data(chunk: BodyChunk): void;
  /** `trailers`: alternating name and value, as received. */
  end(trailers?: readonly string[]): void;
  failed(error: Error): void;
  /** One of these methods has thrown, which is no fault of the upstream. */
  threw(error: unknown): void;
}

/** Has the same code as undici's error. */
export const timeoutError = Object.assign(new Error('no answer in time'), { code: 'UND_ERR_HEADERS_TIMEOUT' });
/** The worker has closed the connection, or has died, without having read a byte of the request. */
export const unreadError = new Error('the request was not read');

export const hasClosed = new Error('the connection has closed');
