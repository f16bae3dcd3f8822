/** Answers are counted over so long, in milliseconds, and then anew. */
export const windowMs = 10_000;
/** So many failures within a window, and more than what was served: no newcomers for a while. */
export const failuresMax = 5;
/** The first time out, in milliseconds; each further one is twice as long as the one before. */
export const baseEjectionMs = 10_000;
export const ejectionMsMax = 300_000;

/** What balancers' own requests have met at one upstream. */
export interface OutlierStats {
  readonly sinceMs: number;
  readonly served: number;
  readonly failed: number;
  /** Times out without a good spell as long as the last one between them. */
  readonly ejections: number;
  /** Newcomers stay away until then. */
  readonly outUntilMs: number;
}

export const newOutlierStats: OutlierStats = {
  ...{ sinceMs: Number.NEGATIVE_INFINITY, served: 0, failed: 0, ejections: 0 },
  outUntilMs: Number.NEGATIVE_INFINITY,
};

export const isEjected = ({ outUntilMs }: OutlierStats, nowMs: number): boolean => nowMs < outUntilMs;

export const ejectionMsOf = ({ ejections }: OutlierStats): number =>
  Math.min(ejectionMsMax, baseEjectionMs * 2 ** (ejections - 1));

/** Counts on. What comes while it is out is of users that it had before: the next window judges it. */
export function countResponses(before: OutlierStats, served: number, failed: number, nowMs: number): OutlierStats {
  const isOver = nowMs - before.sinceMs >= windowMs;
  const from = isOver ? { sinceMs: nowMs, served: 0, failed: 0 } : before;
  return { ...before, sinceMs: from.sinceMs, served: from.served + served, failed: from.failed + failed };
}

export const isOutlier = ({ served, failed }: OutlierStats): boolean => failed >= failuresMax && failed > served;

export function eject(before: OutlierStats, nowMs: number): OutlierStats {
  const wasGood = before.ejections === 0 || nowMs - before.outUntilMs >= ejectionMsOf(before);
  const ejected = { ...before, ejections: wasGood ? 1 : before.ejections + 1, sinceMs: nowMs, served: 0, failed: 0 };
  return { ...ejected, outUntilMs: nowMs + ejectionMsOf(ejected) };
}
