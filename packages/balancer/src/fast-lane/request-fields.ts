import { describeClient, forwardedHostOf, forwardedLines, type RemotePeer } from '../http/forwarded.ts';
import { formatLines, HeaderLines, splitLines } from '../http/header-lines.ts';
import { type LineScanner, unusual } from '../http/line-scanner.ts';
import { formatVia, type HeadOptions, isLoop } from '../http/request-head.ts';
import { isHost } from '../http/target.ts';
import { replayBytesMax } from '../limits/limits.ts';

/** The parsed header lines of a request, independent of its method and target. */
export interface RequestFields {
  readonly added: AddedLines;
  /** As they are forwarded. */
  readonly lines: HeaderLines;
  readonly cookie: string | undefined;
  readonly sessionHeader: string | undefined;
  readonly accept: string;
  readonly isLast: boolean;
}

/** The lines that the balancer adds, with the parts of the request that they were made from. */
interface AddedLines {
  readonly host: string;
  readonly forwardedHost: string;
  /** The client's Via and X-Forwarded-* lines. */
  readonly claims: string;
  readonly text: string;
  readonly client: string;
}

/** The length of the body by the scanned lines; `unusual` if one of them is for the careful lane. */
export function readBodyLength(scanner: LineScanner, bytes: Buffer): number {
  let length: number | null = null;
  let hasConnection = false;
  for (let index = 0; index < scanner.count; index++) {
    const line = scanner.line(index);
    const role = line.name.inRequest;
    if (role === 'careful') return unusual;
    if (role === 'length') {
      if (length !== null) return unusual;
      length = line.numberIn(bytes, 5);
      if (length === unusual || length > replayBytesMax) return unusual;
    } else if (role === 'connection') {
      if (hasConnection || !(line.isWord(bytes, 'keep-alive') || line.isWord(bytes, 'close'))) return unusual;
      hasConnection = true;
    }
  }
  return length ?? 0;
}

/**
 * Gives what `buildRequestHead` makes of lines that `readBodyLength` has accepted, but forwards runs of unchanged lines as slices of `head`. Null: only that
 * function can decide. `last`: of an earlier request with the same peer and options.
 */
export function readFields(
  scanner: LineScanner,
  head: string,
  peer: RemotePeer,
  options: HeadOptions,
  last: AddedLines | undefined,
): RequestFields | null {
  const names: string[] = [];
  let host: string | undefined;
  let cookie: string | undefined;
  let sessionHeader: string | undefined;
  let accept = '';
  let claims = '';
  let isLast = false;
  let text = '';
  let runAt = scanner.line(0).at;
  for (let index = 0; index < scanner.count; index++) {
    const line = scanner.line(index);
    const { lower, inRequest: role } = line.name;
    if (role === 'rebuild' || !line.isCanonical) return null;
    if (lower === options.headerName) sessionHeader ??= line.valueIn(head);
    if (role === 'host') {
      if (host !== undefined) return null;
      host = line.valueIn(head);
    } else if (role === 'cookie') {
      if (cookie !== undefined) return null;
      cookie = line.valueIn(head);
    } else if (role === 'accept') accept = line.valueIn(head);
    else if (role === 'claim') claims += head.slice(line.at, line.end);
    else if (role === 'connection') isLast = line.valueEnd - line.valueAt === 'close'.length;
    const isKept = role === 'pass' || role === 'cookie' || role === 'accept';
    if (isKept || (role === 'from-proxy' && options.trust(peer.address))) names.push(lower);
    else {
      text += head.slice(runAt, line.at);
      runAt = line.end;
    }
  }
  const { headerLines, cookieBytes } = options.clientLimits;
  if (host === undefined || scanner.count > headerLines || (cookie?.length ?? 0) > cookieBytes) return null;
  const added = last?.host === host && last.claims === claims ? last : addLines(host, claims, peer, options);
  if (added === null) return null;
  names.push('via', 'x-forwarded-for', 'x-forwarded-proto', 'x-forwarded-host');
  const lines = HeaderLines.ofText(text + head.slice(runAt, -2) + added.text, names);
  return { added, lines, cookie, sessionHeader, accept, isLast };
}

function addLines(
  host: string,
  claims: string,
  peer: RemotePeer,
  { trust, pseudonym }: HeadOptions,
): AddedLines | null {
  const sent = HeaderLines.ofList(splitLines(claims));
  const via = sent.all('via');
  if (!isHost(host) || isLoop(via, pseudonym)) return null;
  const claimed = {
    for: sent.all('x-forwarded-for'),
    proto: sent.all('x-forwarded-proto'),
    host: sent.all('x-forwarded-host'),
  };
  const forwarded = formatLines(forwardedLines(peer, host, claimed, trust(peer.address)));
  // Joined, so that it is one piece of memory for all the requests that use it.
  const text = ['Via: ', formatVia(via, '1.1', pseudonym), '\r\n', forwarded].join('');
  const forwardedHost = forwardedHostOf(host, claimed, trust(peer.address));
  return { host, forwardedHost, claims, text, client: describeClient(peer, claimed, trust) };
}
