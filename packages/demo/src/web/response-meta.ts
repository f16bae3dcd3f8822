import type { NextFunction, Request, Response } from 'express';
import type { Ledger, Summary } from '../bank/ledger.ts';
import { currentStore } from './cluster-settings.ts';
import { trailOf } from './node-trail.ts';
import { describePageCount, hasLostChanges } from './page-count.ts';
import { cookieBytesOf, formatMove, isOver, locationOf, nodeName, type ShownLocation } from './session-location.ts';
import type { DemoAttributes } from './state.ts';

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
  const { seen, moved } = trailOf(req, res);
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
    nodeToKill: seen?.node ?? nodeName,
    cookieBytes: store.kind === 'sealed' ? cookieBytesOf(req) : null,
  };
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
