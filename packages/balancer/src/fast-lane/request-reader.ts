import { spells } from '../http/field-names.ts';
import type { RemotePeer } from '../http/forwarded.ts';
import { splitLines } from '../http/header-lines.ts';
import { expectText, incomplete, inTarget, LineScanner, skip, unusual } from '../http/line-scanner.ts';
import {
  buildRequestHead,
  type Framing,
  type HeadOptions,
  type RawHead,
  type RequestHead,
} from '../http/request-head.ts';
import { cachedHeadBytesMax } from '../limits/limits.ts';
import { type RequestFields, readBodyLength, readFields } from './request-fields.ts';

/** The head of a request of the fast lane's grammar (docs/http.md), which no two servers could read in two ways. */
export interface PlainHead {
  readonly head: RequestHead;
  /** As it was received, one character for each byte. */
  readonly text: string;
  readonly bodyBytes: number;
}

/** The header lines of an earlier request, and what they meant. */
interface CachedHead {
  /** With the empty line. */
  readonly block: string;
  readonly options: HeadOptions;
  readonly fields: RequestFields;
  readonly bodyBytes: number;
}

const methods = ['GET', 'POST', 'HEAD', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'];
const noBody: Framing = { kind: 'none' };
const noUpgrade: readonly string[] = [];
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
    const repeated = last && readRepeated(bytes, linesAt, end, last.block);
    if (last !== null && repeated !== null)
      return this.#build(method, targetEnd, repeated, last.fields, last.bodyBytes, options);

    const headEnd = scanner.scan(bytes, linesAt, end);
    const bodyBytes = headEnd === unusual ? unusual : readBodyLength(scanner, bytes);
    if (bodyBytes === unusual) return 'careful';
    if (headEnd === incomplete) return 'more';
    const text = bytes.toString('latin1', 0, headEnd);
    const fields = readFields(scanner, text, this.#peer, options, last?.fields.added);
    if (fields !== null && headEnd <= cachedHeadBytesMax)
      this.#last = { block: text.slice(linesAt), options, fields, bodyBytes };
    return this.#build(method, targetEnd, text, fields, bodyBytes, options);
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
    text: string,
    fields: RequestFields | null,
    bodyBytes: number,
    options: HeadOptions,
  ): PlainHead | 'careful' {
    const path = text.slice(method.length + 1, targetEnd);
    const { headBytes, targetBytes } = options.clientLimits;
    if (fields === null || text.length > headBytes || path.length > targetBytes) {
      const built = buildRequestHead(this.rawHeadOf(text), options);
      return built.kind === 'head' ? { head: built, text, bodyBytes } : 'careful';
    }
    // In the order of `buildRequestHead`, so that V8 gives the heads of both lanes one hidden class.
    const head: RequestHead = {
      kind: 'head',
      method,
      path,
      host: fields.added.host,
      forwardedHost: fields.added.forwardedHost,
      lines: fields.lines,
      framing: bodyBytes === 0 ? noBody : { kind: 'length', bytes: bodyBytes },
      client: fields.added.client,
      cookie: fields.cookie,
      sessionHeader: fields.sessionHeader,
      accept: fields.accept,
      key: null,
      upgrade: noUpgrade,
      isLast: fields.isLast,
    };
    return { head, text, bodyBytes };
  }
}

/** The method that the bytes begin with, or are the beginning of. */
function methodOf(bytes: Buffer, end: number): string | null {
  for (const method of methods) if (expectText(bytes, 0, end, method) !== unusual) return method;
  return null;
}

/** The whole head as text, if its lines are `block`. */
function readRepeated(bytes: Buffer, linesAt: number, end: number, block: string): string | null {
  const headEnd = linesAt + block.length;
  if (headEnd > end || !spells(bytes, headEnd - 4, '\r\n\r\n')) return null;
  const text = bytes.toString('latin1', 0, headEnd);
  return text.slice(linesAt) === block ? text : null;
}
