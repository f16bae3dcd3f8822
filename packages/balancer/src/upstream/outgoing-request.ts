import { internalHeaders } from '@limpet/core';
import type { ByteRange } from '../bytes/byte-range.ts';
import { encode, type MessageBuffer } from '../bytes/message-buffer.ts';
import { notWritableError } from '../http/header-lines.ts';
import type { OutgoingHead } from '../http/request-head.ts';
import type { ResponseHandler } from './dispatch.ts';

/** The last lines of a head, after everything a client sent. */
export interface LastLines {
  /** For the first of these lines; null: the upstream gets no request id. */
  readonly requestId: ByteRange | null;
  /** The others, each with its CRLF. */
  readonly lines: string;
}

/** A request as it is written, and the handler of its response. */
export interface OutgoingRequest {
  readonly head: OutgoingHead;
  readonly last: LastLines;
  readonly body: Buffer;
  readonly handler: ResponseHandler;
  /** Timeout for the response head; 0: none. */
  readonly answerMs: number;
  /** The pool's count of checks when it was queued. */
  readonly since: number;
}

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

/** Byte for byte what undici writes: an upstream cannot tell the lanes apart, and a test compares them. */
export function writeRequestHead(message: MessageBuffer, { head, last, body }: OutgoingRequest): void {
  message.text(head.method).text(' ');
  if (head.pathBytes === undefined) message.text(head.path);
  else message.range(head.pathBytes);
  message.bytes(beforeHost).text(head.host).bytes(afterHost);
  head.lines.writeTo(message);
  if (last.requestId !== null) message.bytes(beforeId).range(last.requestId).text('\r\n');
  message.text(last.lines);
  if (body.length > 0 || expectsBody(head.method)) message.bytes(beforeLength).number(body.length).text('\r\n');
  message.text('\r\n');
}

/** For the libraries, which take lines as text. */
export const formatLastLines = ({ requestId, lines }: LastLines): string =>
  requestId === null ? lines : `${internalHeaders.request}: ${requestId.text}\r\n${lines}`;
