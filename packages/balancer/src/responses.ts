/** How a pool reads the responses of its upstreams. The relay of `--as-is` reads those of its command in the same way. */
export { type BodyChunk, ByteRange, hasUnreadReset } from './connection/bytes.ts';
export { countGarbage } from './connection/garbage.ts';
export { lender } from './connection/lent-buffers.ts';
export type { ResponseHead } from './http/response-head.ts';
export { reverseUrl, splitHost } from './rules/reverse-mapping.ts';
export { type ReceivedHead, ResponseReader, type ResponseSink, readBuffer } from './upstream/response-reader.ts';
