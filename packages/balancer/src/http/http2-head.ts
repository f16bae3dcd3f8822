import type { RemotePeer } from './forwarded.ts';
import { httpMethods, type RawHead, type RefusedRequest } from './request-head.ts';

/** Names and values must also be valid in HTTP/1.1, or one line could become two (RFC 9113 §8.2.1, §10.3). */
const namePattern = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/;
const valuePattern = /^(?![ \t])[\t\x20-\x7e\x80-\xff]*(?<![ \t])$/;
const methodPattern = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;
/** Only characters that an HTTP/1.1 request line allows: the worker's parser would reject others, without echoing the request id. */
const targetPattern = /^[\x21-\x7e]+$/;

const pseudoNames = new Set([':method', ':scheme', ':authority', ':path']);
/** Fields of a connection, which HTTP/2 does not have (RFC 9113 §8.2.2). */
const connectionNames = new Set(['connection', 'proxy-connection', 'keep-alive', 'transfer-encoding', 'upgrade']);

const bad = (what: string): RefusedRequest => ({ kind: 'refused', code: 'LIMPET_BAD_REQUEST', what });

/**
 * Converts an HTTP/2 header list (alternating name and value) to an HTTP/1.1 head, or refuses it. Repeats the checks of nghttp2 that matter
 * for security, and adds those that a general library leaves out (RFC 9113 §8.2, §8.3).
 */
export function readHttp2Head(list: readonly string[], isEnded: boolean, peer: RemotePeer): RawHead | RefusedRequest {
  const pseudo = new Map<string, string>();
  const rawHeaders: string[] = [];
  let host: string | null = null;
  let cookieAt = -1;
  for (let at = 0; at + 1 < list.length; at += 2) {
    const name = list[at] ?? '';
    const value = list[at + 1] ?? '';
    if (name.startsWith(':')) {
      if (!pseudoNames.has(name) || pseudo.has(name) || rawHeaders.length > 0 || host !== null)
        return bad('the pseudo-header fields');
      pseudo.set(name, value);
      continue;
    }
    if (!namePattern.test(name) || !valuePattern.test(value)) return bad('a header field');
    if (connectionNames.has(name)) return bad('a connection-specific field in HTTP/2');
    if (name === 'te' && value.toLowerCase() !== 'trailers') return bad('the TE');
    if (name === 'host') {
      if (host !== null) return bad('several Host fields');
      host = value;
    } else if (name === 'cookie' && cookieAt >= 0) {
      // Split cookie fields are joined, and count as one line (RFC 9113 §8.2.3).
      rawHeaders[cookieAt] = `${rawHeaders[cookieAt]}; ${value}`;
    } else {
      rawHeaders.push(name, value);
      if (name === 'cookie') cookieAt = rawHeaders.length - 1;
    }
  }
  const method = pseudo.get(':method') ?? '';
  const path = pseudo.get(':path') ?? '';
  if (!methodPattern.test(method)) return bad('the :method');
  // Neither plain nor extended CONNECT is supported (RFC 9113 §8.5, RFC 8441).
  if (method === 'CONNECT') return { kind: 'refused', code: 'LIMPET_METHOD', what: method };
  if (!httpMethods.has(method)) return { kind: 'refused', code: 'LIMPET_METHOD_UNKNOWN', what: '' };
  if (pseudo.get(':scheme')?.toLowerCase() !== 'https') return bad('the :scheme');
  if (!targetPattern.test(path) || !(path.startsWith('/') || path === '*')) return bad('the :path');
  const authority = pseudo.get(':authority') ?? host ?? '';
  if (host !== null && host.toLowerCase() !== authority.toLowerCase()) return bad('Host and :authority differ');
  return {
    method,
    url: path,
    httpVersion: '2.0',
    rawHeaders: ['Host', authority, ...rawHeaders],
    body: isEnded ? 'ended' : 'open',
    ...peer,
  };
}
