import { ByteRange, ByteSource } from '../bytes/byte-range.ts';
import type { RemotePeer } from '../http/forwarded.ts';
import { splitLines } from '../http/header-lines.ts';
import { expectText, incomplete, inTarget, LineScanner, skip, unusual } from '../http/line-scanner.ts';
import { buildRequestHead, type HeadOptions, type RawHead, type RequestHead } from '../http/request-head.ts';
import { cachedHeadBytesMax } from '../limits/limits.ts';
import { type RequestFields, readBodyLength, readFields } from './request-fields.ts';
import { ScannedHead } from './scanned-head.ts';

/** The head of a request of the fast lane's grammar (docs/http.md), which no two servers could read in two ways. */
export interface PlainHead {
  readonly head: RequestHead;
  /** As it was received. */
  readonly received: ByteRange;
  readonly bodyBytes: number;
}

/** The header lines of an earlier request, and what they meant. */
interface CachedHead {
  /** With the empty line. */
  readonly block: ByteRange;
  readonly options: HeadOptions;
  readonly fields: RequestFields;
  readonly bodyBytes: number;
}

const methods = ['GET', 'POST', 'HEAD', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'];
const scanner = new LineScanner();

/** Reads the request heads of one connection. Lines that are byte for byte those of the last request are compared, not scanned. */
export class RequestReader {
  readonly #peer: RemotePeer;
  #last: CachedHead | null = null;

  constructor(peer: RemotePeer) {
    this.#peer = peer;
  }

  /** The head that the bytes up to `end` begin with. `more`: it may become one. `careful`: it is of another grammar, or is to be refused. */
  read(bytes: Buffer, end: number, options: HeadOptions): PlainHead | 'more' | 'careful' {
    const method = methodOf(bytes, end);
    if (method === null) return 'careful';
    if (end <= method.length) return 'more';
    const afterSlash = expectText(bytes, method.length, end, ' /');
    const targetEnd = afterSlash < 0 ? afterSlash : skip(bytes, afterSlash, end, inTarget);
    const linesAt = targetEnd < 0 ? targetEnd : expectText(bytes, targetEnd, end, ' HTTP/1.1\r\n');
    if (linesAt < 0) return linesAt === incomplete ? 'more' : 'careful';

    const last = this.#last?.options === options ? this.#last : null;
    if (last !== null && linesAt + last.block.length <= end && last.block.isAt(bytes, linesAt)) {
      const received = new ByteRange(new ByteSource(bytes), 0, linesAt + last.block.length);
      return this.#build(method, targetEnd, received, last.fields, last.bodyBytes, options);
    }

    const headEnd = scanner.scan(bytes, linesAt, end);
    const bodyBytes = headEnd === unusual ? unusual : readBodyLength(scanner, bytes);
    if (bodyBytes === unusual) return 'careful';
    if (headEnd === incomplete) return 'more';
    const isCached = headEnd <= cachedHeadBytesMax;
    const source = new ByteSource(isCached ? headAlone(bytes, headEnd) : bytes);
    const fields = readFields(scanner, source, bodyBytes, this.#peer, options, last?.fields);
    if (fields !== null && isCached)
      this.#last = { block: new ByteRange(source, linesAt, headEnd), options, fields, bodyBytes };
    return this.#build(method, targetEnd, new ByteRange(source, 0, headEnd), fields, bodyBytes, options);
  }

  /** The text of a plain head as Node's parser would report it. */
  rawHeadOf(text: string): RawHead {
    const [method = '', url = ''] = text.split(' ', 2);
    const rawHeaders = splitLines(text.slice(text.indexOf('\n') + 1, -2));
    const { address, port, isSecure } = this.#peer;
    return { method, url, httpVersion: '1.1', rawHeaders, body: 'by-fields', address, port, isSecure };
  }

  #build(
    method: string,
    targetEnd: number,
    received: ByteRange,
    fields: RequestFields | null,
    bodyBytes: number,
    options: HeadOptions,
  ): PlainHead | 'careful' {
    const path = new ByteRange(received.source, method.length + 1, targetEnd);
    const { headBytes, targetBytes } = options.clientLimits;
    const head =
      fields === null || received.length > headBytes || path.length > targetBytes
        ? buildRequestHead(this.rawHeadOf(received.text), options)
        : new ScannedHead(method, path, fields);
    return head.kind === 'head' ? { head, received, bodyBytes } : 'careful';
  }
}

/** The method that the bytes begin with, or are the beginning of. */
function methodOf(bytes: Buffer, end: number): string | null {
  for (const method of methods) if (expectText(bytes, 0, end, method) !== unusual) return method;
  return null;
}

/** The head in memory of its own, so that an idle connection keeps no body and no other request. */
function headAlone(bytes: Buffer, headEnd: number): Buffer {
  if (bytes.byteOffset === 0 && bytes.length === headEnd) return bytes;
  const head = Buffer.allocUnsafeSlow(headEnd);
  bytes.copy(head, 0, 0, headEnd);
  return head;
}
