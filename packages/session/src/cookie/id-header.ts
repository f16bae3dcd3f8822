import type { IncomingMessage } from 'node:http';
import { readCookie } from '@limpet/core';

/** What a request may do with the header that carries the id for clients without a cookie jar. */
export interface IdHeader {
  readonly name: string;
  /** The client has sent an id in it: it learns there when its session ends. */
  readonly isSent: boolean;
  /** Whether a new id may be shown in it. */
  readonly isAnswered: boolean;
}

let hasWarned = false;

/**
 * Null: no header, or not for this request. A page of another site may use it only where the app has said so, whatever
 * its CORS settings let through. And a browser that has the cookie is not shown the id: a script of the page could read
 * it there, which `HttpOnly` is to prevent.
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

/** Browsers say so themselves, and no script can make them say otherwise; over plain HTTP they name the origin only. */
function isCrossSite(headers: IncomingMessage['headers']): boolean {
  const site = headers['sec-fetch-site'];
  if (site !== undefined) return site === 'cross-site';
  const { origin, host } = headers;
  return origin !== undefined && (!URL.canParse(origin) || new URL(origin).host !== host);
}
