/**
 * What clients may send, how slowly, and how much of one balancer they may take: each an option of `limpet start`.
 * Counts and times hold for every balancer by itself.
 */
export interface ClientLimits {
  /** Request line and header lines together, each with its line end, without blanks around values. Larger: 431. */
  readonly headBytes: number;
  /** Header lines of a request. More: 431. */
  readonly headerLines: number;
  /** All Cookie lines of a request together, joined as for the worker. Larger: 431. */
  readonly cookieBytes: number;
  /** Request target. Longer: 414. */
  readonly targetBytes: number;
  /** A request's body, without its framing. Larger: 413. 0: as large as it likes. */
  readonly bodyBytes: number;
  /** Extensions of a body in chunks, over all its chunks. More: 413. 0: any number; of one chunk never more than 16 KiB. */
  readonly chunkExtensionBytes: number;
  /** A new connection sends its first byte within this, or is closed. */
  readonly firstByteMs: number;
  /** A head is whole within this, from its first byte, or from the beginning of a new connection: else 408. */
  readonly headTimeMs: number;
  /** A request is whole within this, from the first byte of its head: else 408. 0: whenever it is. */
  readonly requestTimeMs: number;
  /** Bytes per second that a body comes with at the least, while anybody wants it: else 408. 0: as slowly as it likes. */
  readonly bodyRate: number;
  /** A body may begin to be slower than that for this long. */
  readonly bodyGraceMs: number;
  /** A client that takes nothing of what waits for it for this long is cut off. */
  readonly writeStallMs: number;
  /** Connections of one address, or of one IPv6 network of 64 bits. More: 429. */
  readonly addressConnections: number;
  /** Addresses and networks behind which there are many clients: theirs are not counted. Nor are those of trusted proxies. */
  readonly sharedAddresses: readonly string[];
  /** Connections of all clients. More: 503. */
  readonly connections: number;
  /** Requests of one session at a time. More: 429. */
  readonly sessionRequests: number;
  /** The head of an answer comes within this, once the request is sent: else 504. 0: whenever it does. */
  readonly answerTimeMs: number;
  /** Header lines of an answer, each with its line end. Larger: 502. */
  readonly answerHeadBytes: number;
}

/** The largest head that `headBytes` can allow. Processes read a little more, for what the balancer adds. */
export const headBytesCeiling = 1024 * 1024;

/** What holds where nobody has said anything else. */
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
