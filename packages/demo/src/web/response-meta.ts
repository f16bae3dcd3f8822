import type { NextFunction, Request, Response } from 'express';
import type { Ledger, Summary } from '../bank/ledger.ts';
import { currentStore } from './cluster-settings.ts';
import { describePageCount, hasLostChanges } from './page-count.ts';
import {
  cookieBytesOf,
  decideMove,
  diedAt,
  formatMove,
  isOver,
  locationOf,
  type NodeChange,
  nodeName,
  type ShownLocation,
} from './session-location.ts';
import { type DemoAttributes, sessionOf } from './state.ts';

export type DataSource = 'session' | 'ledger';

/** Diagnostics included in every page and JSON response. */
export interface ResponseMeta extends ShownLocation {
  /** Measured from the first middleware to here. */
  readonly ms: number;
  readonly source: DataSource;
  readonly warm: boolean;
  /** `warm: 2 ms, from the session`. */
  readonly told: string;
  /** `n2 died 3 s ago. Its buddy n4 serves you now. …`; null when nothing has moved lately, and nothing is lost. */
  readonly moved: string | null;
  readonly hasLostChanges: boolean;
  /** The node that the page offers to kill. With sealed cookies it is that of the last page, whichever node responds now. */
  readonly nodeToKill: string | null;
  /** The size of the cookie that the browser has sent; null unless the session is sealed in it. */
  readonly cookieBytes: number | null;
}

/** Starts the clock that `responseMetaOf` reads. */
export function startClock(_req: Request, res: Response, next: NextFunction): void {
  res.locals.startedAt = performance.now();
  next();
}

const formatMs = (ms: number): string => (ms < 1 ? ms.toFixed(1) : String(Math.round(ms)));

export function responseMetaOf(req: Request, res: Response, source: DataSource): ResponseMeta {
  const startedAt: unknown = res.locals.startedAt;
  const ms = typeof startedAt === 'number' ? performance.now() - startedAt : 0;
  const { seen } = sessionOf(req);
  const unsaved: NodeChange | undefined = res.locals.unsavedMove;
  const moved = unsaved ?? sessionOf(req).moved;
  const store = currentStore();
  const now = Date.now();
  const warm = source === 'session';
  const move = moved && !isOver(moved, now) ? formatMove(moved, now, store) : null;
  return {
    ...locationOf(req),
    ms: Math.round(ms * 10) / 10,
    source,
    warm,
    told: `${warm ? 'warm' : 'cold'}: ${formatMs(ms)} ms, from the ${source}`,
    moved: move !== null || hasLostChanges(req) ? `${move ?? ''} ${describePageCount(req) ?? ''}`.trim() : null,
    hasLostChanges: hasLostChanges(req),
    nodeToKill: unsaved === undefined ? (seen?.node ?? nodeName) : nodeName,
    cookieBytes: store.kind === 'sealed' ? cookieBytesOf(req) : null,
  };
}

/** The page asks this by itself, at any moment. A sealed cookie that it wrote could undo a transfer or a sign-out that overlaps it. */
const isSealedPoll = (req: Request): boolean => req.originalUrl === '/api/me' && currentStore().kind === 'sealed';

/** Keeps Limpet from renewing the sealed cookie in a poll. Use it before `session()`, so that it sees the head last. */
export function keepCookieInPoll(req: Request, res: Response, next: NextFunction): void {
  if (isSealedPoll(req)) {
    const { writeHead } = res;
    res.writeHead = (...head: unknown[]) => {
      res.removeHeader('set-cookie');
      return Reflect.apply(writeHead, res, head);
    };
  }
  next();
}

/** Records in the session when the serving node has changed, and whether the previous one died. */
export function recordMove(req: Request, res: Response, next: NextFunction): void {
  const session = sessionOf(req);
  if (nodeName !== null && session.account !== undefined) {
    const now = Date.now();
    const seen = session.seen ?? null;
    const isSealed = currentStore().kind === 'sealed';
    const earlier = isSealed ? null : (session.moved ?? null);
    const moved = seen && decideMove(seen, earlier, nodeName, now, diedAt(seen.node, now));
    // Any node serves a sealed session, so only a death is news.
    const isNews = moved !== null && (!isSealed || moved.diedAt !== null);
    if (isSealedPoll(req)) res.locals.unsavedMove = isNews ? { ...moved, at: moved.diedAt } : undefined;
    else {
      if (isNews) session.moved = moved;
      if (isNews || !seen || (moved && req.baseUrl !== '/api')) session.seen = { node: nodeName, at: now };
    }
  }
  next();
}

/** Caches the ledger's summary in the session. */
export async function summaryOf(
  session: DemoAttributes,
  account: string,
  ledger: Ledger,
): Promise<{ readonly summary: Summary; readonly source: DataSource }> {
  const kept = session.summary;
  if (kept) return { summary: kept, source: 'session' };
  const summary = await ledger.summary(account);
  session.summary = summary;
  return { summary, source: 'ledger' };
}
