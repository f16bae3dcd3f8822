import { internalPrefix, sliceTrimmed } from '@limpet/core';

/** Header names by what a proxy must do with them, all lower case. */

/** Meant for one connection (RFC 9110 §7.6.1), with the ones old software invented and those the balancer answers itself. */
const hopByHop = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
  'expect',
  'http2-settings',
  'proxy-authenticate',
  'proxy-authorization',
]);

export const isHopByHop = (name: string): boolean => hopByHop.has(name);

/** Headers that apps rely on for authentication, CSRF checks, routing, idempotency and reading the body. */
const protectedNames = new Set([
  'authorization',
  'cache-control',
  'content-encoding',
  'content-length',
  'content-type',
  'cookie',
  'forwarded',
  'host',
  'idempotency-key',
  'if-match',
  'if-none-match',
  'max-forwards',
  'origin',
  'range',
  'referer',
  'sec-fetch-site',
  'transfer-encoding',
  'via',
  'x-real-ip',
]);

/** Fields that a Connection header must not name: a client would remove what the app relies on (hop-by-hop abuse). */
export const isProtected = (name: string): boolean =>
  protectedNames.has(name) || name.startsWith('x-forwarded-') || name.startsWith(internalPrefix);

export const isInternal = (name: string): boolean => name.startsWith(internalPrefix);

/** Fields that must be known before the body (RFC 9110 §6.5.1). A client may merge trailers into the head. */
const headOnly =
  /^(?:content-(?:length|type|encoding|range)|set-cookie|location|(?:.+-)?cache-control|expires|vary|www-authenticate)$/;

export const mayBeTrailer = (name: string): boolean => !isHopByHop(name) && !isInternal(name) && !headOnly.test(name);

/** Fields that say who the client is, or what a proxy in front has done: only a trusted proxy may say it. */
export const isForwarded = (name: string): boolean =>
  name.startsWith('x-forwarded-') || name === 'forwarded' || name === 'x-real-ip';

/** Headers that the balancer writes itself or leaves out, because they could contradict each other. */
const rewritten = new Set(['x-forwarded-for', 'x-forwarded-proto', 'x-forwarded-host', 'forwarded']);

/** Whether a trusted proxy's line is passed on unchanged, such as the user that it has signed in, or the prefix that it has cut off the path. */
export const isRelayedFromProxy = (name: string): boolean => isForwarded(name) && !rewritten.has(name);

/** A name with underscores that CGI-like apps read as a reserved header (`X_Forwarded_For`): such a line is dropped. */
export function isUnderscoreAlias(name: string): boolean {
  if (!name.includes('_')) return false;
  const plain = name.replaceAll('_', '-');
  return isInternal(plain) || isForwarded(plain) || isProtected(plain) || isHopByHop(plain);
}

/**
 * What servers and frameworks take from a proxy on trust (a dash also stands for an underscore): the path (gunicorn, IIS and PHP frameworks), the user
 * (CGI), the client's address and TLS (Tomcat's SSLValve, Jetty, ASP.NET, Rails), and a proxy for their own requests (httpoxy).
 */
const serverTrusted = new RegExp(
  `^(?:${[
    'script-name|path-info|x-script-name|x-rewrite-url|x-original-(?:url|for|proto|host|prefix)',
    'remote_user|remote_addr|client-ip|ms-aspnetcore-.+',
    'ssl-(?:client-.+|cipher.*|session-id|secure-protocol)|x-client-cert|x-arr-clientcert|proxy-auth-cert|proxy-ssl-id',
    'x-proxied-https|front-end-https|x-url-scheme|x-sendfile-type|x-accel-mapping|proxy',
  ].join('|')})$`.replaceAll('-', '[-_]'),
);

/** Whether an external upstream gets a line of this name only from a trusted proxy. */
export const isTrustedByServers = (name: string): boolean => serverTrusted.test(name);

/** A shared empty list, which saves an allocation for each absent header. `withValue` never changes it. */
export const noValues: string[] = [];

/** Appends the value, and allocates a new list in place of `noValues`. */
export function withValue(values: string[], value: string): string[] {
  if (values === noValues) return [value];
  values.push(value);
  return values;
}

/** The tokens of a Connection or Upgrade header, lower case. */
export function connectionTokens(value: string): readonly string[] {
  const tokens = value.includes(',') ? value.split(',').map(withoutSpace) : [withoutSpace(value)];
  return tokens.filter((token) => token !== '').map((token) => token.toLowerCase());
}

/** Strips spaces and tabs. */
export const withoutSpace = (value: string): string => sliceTrimmed(value, 0, value.length);

/** Whether this is the one coding that is understood. `,chunked` and `gzip, chunked` are read differently by different servers. */
export const isChunked = (coding: string): boolean => withoutSpace(coding).toLowerCase() === 'chunked';
