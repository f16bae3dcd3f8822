/** How a pool reads the responses of its upstreams. The relay of `--as-is` reads those of its command in the same way. */
export { type BodyChunk, bufferOf, hasUnreadReset } from './connection/bytes.ts';
export type { ResponseHead } from './http/response-head.ts';
export { reverseUrl, splitHost } from './rules/reverse-mapping.ts';
export { type ReceivedHead, ResponseReader, type ResponseSink } from './upstream/response-reader.ts';
