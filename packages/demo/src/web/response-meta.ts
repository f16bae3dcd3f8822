import type { NextFunction, Request, Response } from 'express';
import type { Ledger, Summary } from '../bank/ledger.ts';
import { describePageCount, hasLostChanges } from './page-count.ts';
import {
  decideMove,
  diedAt,
  formatMove,
  isOver,
  locationOf,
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
  /** `n2 died 3 s ago. Its buddy n4 serves you now. …`; null when nothing moved lately. */
  readonly moved: string | null;
  readonly hasLostChanges: boolean;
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
  const { moved } = sessionOf(req);
  const now = Date.now();
  const warm = source === 'session';
  return {
    ...locationOf(req),
    ms: Math.round(ms * 10) / 10,
    source,
    warm,
    told: `${warm ? 'warm' : 'cold'}: ${formatMs(ms)} ms, from the ${source}`,
    moved: moved && !isOver(moved, now) ? `${formatMove(moved, now)} ${describePageCount(req) ?? ''}`.trim() : null,
    hasLostChanges: hasLostChanges(req),
  };
}

/** Records in the session when the serving node has changed, and whether the previous one died. */
export function recordMove(req: Request, _res: Response, next: NextFunction): void {
  const session = sessionOf(req);
  if (nodeName !== null && session.account !== undefined) {
    const now = Date.now();
    const seen = session.seen ?? null;
    const moved = seen && decideMove(seen, session.moved ?? null, nodeName, now, diedAt(seen.node, now));
    if (moved) session.moved = moved;
    if (moved || !seen) session.seen = { node: nodeName, at: now };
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
