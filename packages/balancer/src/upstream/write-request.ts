import { internalHeaders } from '@limpet/core';
import { encode, type MessageBuffer } from '../connection/bytes.ts';
import { notWritableError, splitLines } from '../http/header-lines.ts';
import type { OutgoingHead } from '../http/request-head.ts';
import type { OutgoingRequest } from './upstream-client.ts';

/** A POST without a body says so; other methods need not (RFC 9110 §8.6). */
export const expectsBody = (method: string): boolean => method === 'POST' || method === 'PUT' || method === 'PATCH';

const oddInPath = /[^!-~\x80-\xff]/;

/** Throws LIMPET_NOT_WRITABLE for a head with a character that could end a line early. A scanned head has none. */
export function checkWritable(head: OutgoingHead): void {
  if (head.pathBytes === undefined && (oddInPath.test(head.path) || oddInPath.test(head.host)))
    throw notWritableError();
  head.lines.check();
}

const beforeHost = encode(' HTTP/1.1\r\nhost: ');
const afterHost = encode('\r\nconnection: keep-alive\r\n');
const beforeId = encode(`${internalHeaders.request}: `);
const beforeLength = encode('content-length: ');

/** Byte for byte what undici writes: an upstream cannot tell the lanes apart, and a test compares them. `bodyBytes`: null for chunks. */
export function writeRequestHead(
  message: MessageBuffer,
  { head, requestId, lastLines }: OutgoingRequest,
  bodyBytes: number | null,
): void {
  message.text(head.method).text(' ');
  if (head.pathBytes === undefined) message.text(head.path);
  else message.range(head.pathBytes);
  message.bytes(beforeHost).text(head.host).bytes(afterHost);
  head.lines.writeTo(message);
  if (requestId !== null) message.bytes(beforeId).range(requestId).text('\r\n');
  message.text(lastLines);
  if (bodyBytes === null) message.text('transfer-encoding: chunked\r\n');
  else if (bodyBytes > 0 || expectsBody(head.method)) message.bytes(beforeLength).number(bodyBytes).text('\r\n');
  message.text('\r\n');
}

/** The head as the libraries take it: alternating name and value. `more`: lines to add before the internal ones, which come last. */
export function headerListOf({ head, requestId, lastLines }: OutgoingRequest, more: readonly string[]): string[] {
  const id = requestId === null ? [] : [internalHeaders.request, requestId.text];
  return ['Host', head.host, ...head.lines.list, ...more, ...id, ...splitLines(lastLines)];
}
