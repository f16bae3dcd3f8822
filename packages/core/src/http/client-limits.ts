/** Limits on clients, each an option of `limpet start`. They apply to each balancer separately. */
export interface ClientLimits {
  /** Request line and header lines together, each with its line end, without blanks around values. Larger: 431. */
  readonly headBytes: number;
  /** Header lines of a request. More: 431. */
  readonly headerLines: number;
  /** All Cookie lines of a request together, joined as for the worker. Larger: 431. */
  readonly cookieBytes: number;
  /** Request target. Longer: 414. */
  readonly targetBytes: number;
  /** A request's body, without its framing. Larger: 413. 0: no limit. */
  readonly bodyBytes: number;
  /** All chunk extensions of a body together. More: 413. 0: no limit, except 16 KiB per chunk. */
  readonly chunkExtensionBytes: number;
  /** A new connection that sends nothing for this long is closed. */
  readonly firstByteMs: number;
  /** Time to receive a request head, from its first byte or from the start of a new connection. Longer: 408. */
  readonly headTimeMs: number;
  /** Time to receive a whole request, from its first byte. Longer: 408. 0: no limit. */
  readonly requestTimeMs: number;
  /** Minimum bytes per second of a request body, while the balancer is reading it. Slower: 408. 0: no limit. */
  readonly bodyRate: number;
  /** The grace period before `bodyRate` applies. */
  readonly bodyGraceMs: number;
  /** A client that reads none of its pending response for this long is disconnected. */
  readonly writeStallMs: number;
  /** Connections from one address or one IPv6 /64 network. More: 429. */
  readonly addressConnections: number;
  /** Addresses and networks that many clients share. Like trusted proxies, they are exempt from `addressConnections`. */
  readonly sharedAddresses: readonly string[];
  /** Connections of all clients. More: 503. */
  readonly connections: number;
  /** Requests of one session at a time. More: 429. */
  readonly sessionRequests: number;
  /** Time from sending the request to receiving the response head. Longer: 504. 0: no limit. */
  readonly answerTimeMs: number;
  /** Header lines of a response, each with its line end. Larger: 502. */
  readonly answerHeadBytes: number;
}

/** The largest head that `headBytes` can allow. Processes read a little more, for what the balancer adds. */
export const headBytesCeiling = 1024 * 1024;

export const clientLimitsDefault: ClientLimits = {
  headBytes: 64 * 1024,
  headerLines: 100,
  cookieBytes: 48 * 1024,
  targetBytes: 8 * 1024,
  bodyBytes: 0,
  chunkExtensionBytes: 1024,
  firstByteMs: 10_000,
  headTimeMs: 10_000,
  requestTimeMs: 0,
  bodyRate: 512,
  bodyGraceMs: 300_000,
  writeStallMs: 30_000,
  addressConnections: 256,
  sharedAddresses: ['loopback'],
  connections: 10_000,
  sessionRequests: 32,
  answerTimeMs: 3_600_000,
  answerHeadBytes: 256 * 1024,
};
