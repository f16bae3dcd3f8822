/** The balancer's client for upstreams, through which the relay of `--as-is` sends to its command. */
export { type BodyChunk, ByteRange } from './connection/bytes.ts';
export { exceptions } from './connection/exceptions.ts';
export { countGarbage } from './connection/garbage.ts';
export { lender } from './connection/lent-buffers.ts';
export { HeaderLines } from './http/header-lines.ts';
export { breakOff, Upload } from './http/request-body.ts';
export type { ResponseHead } from './http/response-head.ts';
export { ConnectionBudget } from './limits/concurrency.ts';
export { reverseUrl } from './rules/reverse-mapping.ts';
export { ConnectionPool } from './upstream/connection-pool.ts';
export type { ExchangeController, OutgoingRequest, ResponseHandler } from './upstream/upstream-client.ts';
