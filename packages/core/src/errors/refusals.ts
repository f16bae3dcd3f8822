export interface ErrorEntry {
  /** The cause: `operator` (command line, configuration, machine), `app`, `client` (the HTTP peer) or the state of the `cluster`. */
  readonly fault: 'operator' | 'app' | 'client' | 'cluster';
  readonly retryable: boolean;
  /** Null for errors that are never sent as an HTTP response. */
  readonly status: number | null;
  /** What happened, to what, with which value, and what to do. */
  readonly text: string;
}

/** Errors for requests that are invalid or exceed a limit. */
export const refusalTable = {
  LIMPET_BAD_REQUEST: { fault: 'client', retryable: false, status: 400, text: 'bad request: {what}' },
  LIMPET_KEY_MALFORMED: {
    fault: 'client',
    retryable: false,
    status: 400,
    text: 'the Idempotency-Key {what}: send one key of 1 to 255 visible ASCII characters; nothing was executed',
  },
  LIMPET_KEY_RUNNING: {
    fault: 'client',
    retryable: true,
    status: 409,
    text: 'the first request with this Idempotency-Key is still running: repeat it a little later, with the same key',
  },
  LIMPET_KEY_REUSED: {
    fault: 'client',
    retryable: false,
    status: 422,
    text: 'this Idempotency-Key was sent before with another request (method, target or body): use a new key for a new request; nothing was executed',
  },
  LIMPET_METHOD: { fault: 'client', retryable: false, status: 405, text: 'the method {method} is not served' },
  LIMPET_METHOD_UNKNOWN: { fault: 'client', retryable: false, status: 501, text: 'the method is not known here' },
  LIMPET_TARGET_TOO_LONG: { fault: 'client', retryable: false, status: 414, text: 'the request target is too long' },
  LIMPET_LOOP: {
    fault: 'app',
    retryable: false,
    status: 508,
    text: 'request loop: this cluster has already forwarded the request five times, so the app or an upstream keeps sending it back here; nothing was executed',
  },
  LIMPET_PRIVATE_PATH: {
    fault: 'client',
    retryable: false,
    status: 404,
    text: 'a path with the segment .limpet is never served, because that is the name of the run directory; nothing was executed',
  },
  LIMPET_NO_POOL: {
    fault: 'client',
    retryable: false,
    status: 404,
    text: 'nothing is served here for this host and path; nothing was executed',
  },
  LIMPET_WEBSOCKET_VERSION: {
    fault: 'client',
    retryable: false,
    status: 426,
    text: 'only version 13 of the WebSocket protocol is served',
  },
  LIMPET_REQUEST_TIMEOUT: {
    fault: 'client',
    retryable: true,
    status: 408,
    text: 'the request did not arrive completely in time',
  },
  LIMPET_EXPECTATION: { fault: 'client', retryable: false, status: 417, text: 'only Expect: 100-continue is served' },
  LIMPET_HEADERS_TOO_LARGE: {
    fault: 'client',
    retryable: false,
    status: 431,
    text: 'the request headers are too large or too many',
  },
  LIMPET_BODY_TOO_LARGE: {
    fault: 'client',
    retryable: false,
    status: 413,
    text: 'the body of the request is larger than this site allows',
  },
  LIMPET_CHUNK_EXTENSIONS: {
    fault: 'client',
    retryable: false,
    status: 413,
    text: 'the body of the request has too many chunk extensions',
  },
  LIMPET_SESSION_BUSY: {
    fault: 'client',
    retryable: true,
    status: 429,
    text: 'too many requests of this session are running (--session-requests): repeat it when some are done; nothing was executed',
  },
  LIMPET_SESSION_SCHEMA: {
    fault: 'operator',
    retryable: true,
    status: 503,
    text: 'your session was saved by another version of this site, and this version cannot read it: sign in again',
  },
  LIMPET_ADDRESS_BUSY: {
    fault: 'client',
    retryable: true,
    status: 429,
    text: 'too many connections from this address (--address-connections): close some first; nothing was executed',
  },
  LIMPET_CONNECTIONS_FULL: {
    fault: 'cluster',
    retryable: true,
    status: 503,
    text: 'too many connections are open (--connections); nothing was executed',
  },
  LIMPET_HTTP_VERSION: {
    fault: 'client',
    retryable: false,
    status: 505,
    text: 'only HTTP/1.0 and HTTP/1.1 are served',
  },
} as const satisfies Record<string, ErrorEntry>;

/** Errors of the admin port. */
export const adminTable = {
  LIMPET_ADMIN_HOST: {
    fault: 'client',
    retryable: false,
    status: 403,
    text: 'the admin port does not accept the host name "{host}": use its IP address, localhost, or the name given with --admin-host',
  },
  LIMPET_ADMIN_ORIGIN: {
    fault: 'client',
    retryable: false,
    status: 403,
    text: 'the admin port refuses requests from pages of other sites',
  },
  LIMPET_ADMIN_TOKEN: {
    fault: 'client',
    retryable: false,
    status: 401,
    text: 'this request needs the token in the file admin-token of the run directory: send it as "Authorization: Bearer <token>"',
  },
  LIMPET_ADMIN_PATH: {
    fault: 'client',
    retryable: false,
    status: 404,
    text: 'there is no {path} on the admin port; see docs/monitoring.md',
  },
  LIMPET_ADMIN_BODY: {
    fault: 'client',
    retryable: false,
    status: 415,
    text: 'the body must be JSON: send it with "content-type: application/json"',
  },
  LIMPET_ADMIN_BUSY: {
    fault: 'client',
    retryable: true,
    status: 503,
    text: '{max} clients are already watching the cluster: close one of them first',
  },
  LIMPET_NOT_READY: { fault: 'cluster', retryable: true, status: 503, text: 'requests cannot be served: {why}' },
  LIMPET_NO_SUCH_SESSION: {
    fault: 'client',
    retryable: false,
    status: 404,
    text: 'no node holds a session "{name}": it has ended or never existed',
  },
} as const satisfies Record<string, ErrorEntry>;
