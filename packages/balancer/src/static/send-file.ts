import { createRequire } from 'node:module';
import { type Downstream, sendBorrowed, sendHead } from '../http/downstream.ts';
import { withoutSpace } from '../http/fields.ts';
import { HeaderLines } from '../http/header-lines.ts';
import type { RequestHead } from '../http/request-head.ts';
import { ResponseHead } from '../http/response-head.ts';
import type { FileHeaders } from './file-headers.ts';
import type { FoundFile, SiteFile } from './static-site.ts';

const require = createRequire(import.meta.url);

/** `to` is exclusive. */
interface Span {
  readonly from: number;
  readonly to: number;
}

export interface FileResponse {
  readonly head: ResponseHead;
  /** Null if the response has no body. */
  readonly span: Span | null;
}

export const emptyResponse = (status: number, lines: readonly string[]): FileResponse => ({
  head: new ResponseHead(status, '', HeaderLines.ofList(lines), 0, 0),
  span: null,
});

const noBody = ['Cache-Control', 'no-cache', 'Content-Length', '0'];

/** Applies the request's conditions and its range (RFC 9110 §13.2.2). An error page has neither. */
export function planResponse(
  { method, lines: asked }: Pick<RequestHead, 'method' | 'lines'>,
  { key, size }: SiteFile,
  { tag, lines: own }: FileHeaders,
  status: 200 | 404,
  caching: string,
): FileResponse {
  const lines = [...own, 'Cache-Control', caching];
  let part: Span | 'unsatisfiable' | null = null;
  if (status === 200) {
    lines.push('ETag', tag, 'Accept-Ranges', 'bytes');
    const names = (field: string, ...tags: readonly string[]): boolean =>
      asked.all(field).some((line) => line.split(',').some((one) => tags.includes(withoutSpace(one))));
    if (asked.has('if-match') && !names('if-match', '*', tag)) return emptyResponse(412, noBody);
    if (asked.has('if-none-match') && names('if-none-match', '*', tag, `W/${tag}`)) return emptyResponse(304, lines);
    const range = method === 'GET' ? asked.first('range') : undefined;
    if (range !== undefined && (asked.first('if-range') ?? tag) === tag) part = parseRange(size, range);
  }
  if (part === 'unsatisfiable') return emptyResponse(416, ['Content-Range', `bytes */${size}`, ...noBody]);
  const span = part ?? { from: 0, to: size };
  if (part !== null) lines.push('Content-Range', `bytes ${span.from}-${span.to - 1}/${size}`);
  lines.push('Content-Length', String(span.to - span.from));
  if (method === 'HEAD' || size === 0) return emptyResponse(status, lines);
  const head = new ResponseHead(part === null ? status : 206, '', HeaderLines.ofList(lines), 0, span.to - span.from);
  head.fileKey = key;
  return { head, span };
}

interface RangeParser {
  /** `code` has the bit 1 for an invalid range, and the bit 2 for a range after the end. */
  parse(size: number, header: string): { code: number; type: string; ranges: { start: number; end: number }[] };
}

/** Null for the whole file, which a server may send in place of several ranges (RFC 9110 §14.2). */
function parseRange(size: number, header: string): Span | 'unsatisfiable' | null {
  const parser: RangeParser = require('range-parser');
  const { code, type, ranges } = parser.parse(size, header);
  const [first, second] = ranges;
  if (type !== 'bytes' || (code & 1) !== 0 || second !== undefined) return null;
  if (first === undefined) return code === 0 ? null : 'unsatisfiable';
  return { from: first.start, to: first.end + 1 };
}

/** Sends the response as fast as the client reads. `changed`: the file is no longer the same, and nothing has been sent. */
export async function sendFile(
  down: Downstream,
  { file, reader }: FoundFile,
  head: ResponseHead,
  { from, to }: Span,
): Promise<'done' | 'cut' | 'changed'> {
  if (down.sendKnown?.(head)) return 'done';
  let at = from;
  let [isFull, hasLeft] = [false, down.isGone];
  let wake = (): void => {};
  down.listener = {
    clientLeft() {
      hasLeft = true;
      wake();
    },
    drained() {
      isFull = false;
      wake();
    },
  };
  // The head waits for the first piece, so that a short file is compressed as a whole.
  const send = (piece: Buffer): void => {
    if (hasLeft) return;
    if (at === from) sendHead(down, head);
    at += piece.length;
    isFull = !sendBorrowed(down, piece);
    if (at === to) down.end();
  };
  while (at < to && !hasLeft) {
    if (isFull) {
      reader.pause();
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    } else if (!(await reader.read(at, to, send))) {
      file.resolvedAtMs = Number.NEGATIVE_INFINITY;
      return at === from ? 'changed' : 'cut';
    }
  }
  if (at - from === file.size) file.state.readAtMs = performance.now();
  return at === to || down.isGone ? 'done' : 'cut';
}
