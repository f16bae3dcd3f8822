import type { NextFunction, Request, Response } from 'express';
import { isSealed, ownCookiePrefix } from './sealed-views.ts';
import { decideMove, diedAt, locationOf, nodeName } from './session-location.ts';
import { type DemoAttributes, sessionOf } from './state.ts';

/** The node that has served the user last, and the last change of node. */
type NodeTrail = Pick<DemoAttributes, 'seen' | 'moved'>;

/** A page cannot write a sealed session, so the trail then has a cookie of its own: a node and a time, and those of a death. */
const cookieName = `${ownCookiePrefix}node`;
const cookiePattern = new RegExp(`(?:^|;) *${cookieName}=(n\\d+)-(\\d{1,15})(?:-(n\\d+)-(\\d{1,15}))?(?:;|$)`);

function readCookie(req: Request): NodeTrail {
  const [, node, at, from, died] = cookiePattern.exec(req.headers.cookie ?? '') ?? [];
  if (node === undefined) return {};
  const seen = { node, at: Number(at) };
  return from === undefined ? { seen } : { seen, moved: { from, to: node, at: Number(died), diedAt: Number(died) } };
}

function writeCookie(res: Response, { seen, moved }: NodeTrail): void {
  const parts = [seen?.node, seen?.at, ...(moved ? [moved.from, moved.diedAt] : [])];
  res.cookie(cookieName, parts.join('-'), { httpOnly: true, sameSite: 'lax' });
}

/** As `recordMove` has left it. */
export const trailOf = (req: Request, res: Response): NodeTrail =>
  isSealed() ? (res.locals.trail ?? {}) : sessionOf(req);

/** Call at a sign-in. */
export function startTrail(req: Request, res: Response): void {
  if (nodeName === null) return;
  const seen = { node: nodeName, at: Date.now() };
  if (!isSealed()) sessionOf(req).seen = seen;
  else {
    res.locals.trail = { seen };
    writeCookie(res, { seen });
  }
}

/** Call before a kill. A late poll may have left another node in the cookie than the page has named. */
export function watchNode(res: Response, node: string): void {
  if (isSealed()) writeCookie(res, { seen: { node, at: Date.now() } });
}

/** Records when the serving node has changed, and whether the previous one died. */
export function recordMove(req: Request, res: Response, next: NextFunction): void {
  if (nodeName !== null && sessionOf(req).account !== undefined) {
    if (isSealed()) recordDeath(req, res, nodeName);
    else recordInSession(req, nodeName);
  }
  next();
}

function recordInSession(req: Request, node: string): void {
  const session = sessionOf(req);
  const { seen } = session;
  const now = Date.now();
  const moved = seen && decideMove(seen, session.moved ?? null, node, now, diedAt(seen.node, now));
  const { buddy } = locationOf(req);
  if (moved) session.moved = moved;
  if (moved || !seen || (seen.buddy ?? null) !== buddy) session.seen = { node, at: now, buddy };
}

/** Any node serves a sealed session, so only a death is news. A page names its own node, and a poll leaves that name. */
function recordDeath(req: Request, res: Response, node: string): void {
  const trail = readCookie(req);
  const { seen } = trail;
  const now = Date.now();
  const moved = seen && decideMove(seen, null, node, now, diedAt(seen.node, now));
  if (moved?.diedAt) trail.moved = moved;
  if (moved?.diedAt || !seen || (moved && req.baseUrl !== '/api')) {
    trail.seen = { node, at: now };
    writeCookie(res, trail);
  }
  res.locals.trail = trail;
}
