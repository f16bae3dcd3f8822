import type { NextFunction, Request, Response } from 'express';
import { currentStore } from './cluster-settings.ts';

/** Whether each session is in a cookie. The browser then keeps the session of whichever response comes last. */
export const isSealed = (): boolean => currentStore().kind === 'sealed';

/** The cookies of the demo itself begin with this. */
export const ownCookiePrefix = 'demo-';

/**
 * Keeps a page or a poll from setting the sealed cookie, even to renew it, because that would undo a transfer or a sign-out that overlaps
 * it. Use it before `session()`, so that it sees the head last.
 */
export function keepSealedCookie(req: Request, res: Response, next: NextFunction): void {
  if (isSealed() && (req.method === 'GET' || req.method === 'HEAD')) {
    const { writeHead } = res;
    res.writeHead = (...head: unknown[]) => {
      const cookies = [res.getHeader('set-cookie') ?? []].flat().map(String);
      res.setHeader(
        'set-cookie',
        cookies.filter((cookie) => cookie.startsWith(ownCookiePrefix)),
      );
      return Reflect.apply(writeHead, res, head);
    };
  }
  next();
}
