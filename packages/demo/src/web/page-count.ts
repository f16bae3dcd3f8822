import type { Request, Response } from 'express';
import { isSealed, ownCookiePrefix } from './sealed-views.ts';
import { sessionOf } from './state.ts';

/**
 * Shows that a session is whole. The session counts the pages that its user has opened, and the browser keeps the last count that it was sent
 * in a cookie of its own. A session that had lost a change would count fewer pages than the browser.
 * A sealed session has no count: a late response would set back both cookies alike, so their agreement would show nothing.
 */
const cookieName = `${ownCookiePrefix}pages`;

/** Counts one more page, in the session and in the browser. A browser that is ahead stays so, or the next page would hide the loss. */
export function countPage(req: Request, res: Response): void {
  if (isSealed()) return;
  const session = sessionOf(req);
  session.pages = (session.pages ?? 0) + 1;
  const inBrowser = Math.max(session.pages, (readCount(req) ?? 0) + 1);
  res.cookie(cookieName, String(inBrowser), { httpOnly: true, sameSite: 'lax' });
}

/** Call at a sign-in, because a new session counts from 0. */
export function resetPageCount(req: Request, res: Response): void {
  if (readCount(req) !== null) res.clearCookie(cookieName);
}

function readCount(req: Request): number | null {
  const found = new RegExp(`(?:^|;) *${cookieName}=(\\d{1,9})(?:;|$)`).exec(req.headers.cookie ?? '')?.[1];
  return found === undefined || isSealed() ? null : Number(found);
}

export const hasLostChanges = (req: Request): boolean => (sessionOf(req).pages ?? 0) < (readCount(req) ?? 0);

/** Compares the two counts. Null for a client that has none. Call it before `countPage`. */
export function describePageCount(req: Request): string | null {
  const [inBrowser, inSession] = [readCount(req), sessionOf(req).pages ?? 0];
  if (inBrowser === null) return null;
  if (hasLostChanges(req))
    return `Your session has lost changes: your browser has counted ${inBrowser} pages, and the session only ${inSession}.`;
  const pages = inBrowser === 1 ? 'the 1 page' : `all ${inBrowser} pages`;
  return `Your session is whole: you are still signed in, and it has counted ${pages} that you had opened.`;
}
