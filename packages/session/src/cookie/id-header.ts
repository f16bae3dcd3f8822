import type { IncomingMessage } from 'node:http';
import { readCookie } from '@limpet/core';

/** What a request may do with the header that carries the id for clients without a cookie jar. */
export interface IdHeader {
  readonly name: string;
  /** The request has the header, so the response uses it to report the end of the session. */
  readonly isSent: boolean;
  /** Whether the response may carry a new id in the header. */
  readonly isAnswered: boolean;
}

let hasWarned = false;

/**
 * Returns null if no header is configured or this request may not use it. Cross-site requests need `crossSite`, whatever CORS allows. A
 * browser that has the cookie does not get the id in the header, where scripts could read it despite `HttpOnly`.
 */
export function idHeaderFor(
  req: IncomingMessage,
  { name, cookieName, crossSite }: { readonly name: string | null; readonly cookieName: string; crossSite: boolean },
): IdHeader | null {
  if (name === null) return null;
  const { headers } = req;
  const isSent = headers[name.toLowerCase()] !== undefined;
  if (crossSite || !isCrossSite(headers)) {
    return { name, isSent, isAnswered: isSent || readCookie(headers.cookie, cookieName).length === 0 };
  }
  if (isSent && !hasWarned) {
    hasWarned = true;
    process.emitWarning(
      `a page of another site (${headers.origin ?? 'unnamed'}) sent a session id in ${name}, which is ignored: session({ crossSite: true }) allows it`,
      { code: 'LIMPET_CROSS_SITE' },
    );
  }
  return null;
}

/** Scripts cannot forge Sec-Fetch-Site. Over plain HTTP browsers send only Origin. */
function isCrossSite(headers: IncomingMessage['headers']): boolean {
  const site = headers['sec-fetch-site'];
  if (site !== undefined) return site === 'cross-site';
  const { origin, host } = headers;
  return origin !== undefined && (!URL.canParse(origin) || new URL(origin).host !== host);
}
