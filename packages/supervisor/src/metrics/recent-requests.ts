import type { HistoryPoint } from '../base/api-types.ts';

export interface RecentRequests {
  /** For how long most requests have got a status of 500 or above. Null: the newest ones have mostly succeeded. */
  readonly failingForMs: number | null;
}

/** A sample is at least this long, and has at least this many requests. So a few errors in a row are no verdict. */
const sampleMsMin = 10_000;
const sampleRequestsMin = 4.5;

/** Judges the history of the rates in samples, from the newest back. Null if it has too few requests for a verdict. */
export function judgeRecentRequests(points: readonly Pick<HistoryPoint, 'at' | 'total'>[]): RecentRequests | null {
  const busy = points
    .map(({ at, total }, index) => ({ at, total, seconds: (at - (points[index - 1]?.at ?? at - 1_000)) / 1_000 }))
    .filter(({ total }) => total.requestsPerSecond > 0)
    .reverse();
  const lastMs = busy[0]?.at ?? 0;
  let failingForMs: number | null = null;
  let sample = { endMs: lastMs, requests: 0, errors: 0, firstErrorMs: lastMs };
  for (const [index, { at, total, seconds }] of busy.entries()) {
    sample.requests += total.requestsPerSecond * seconds;
    sample.errors += total.errorsPerSecond * seconds;
    if (total.errorsPerSecond > 0) sample.firstErrorMs = at;
    const nextMs = busy[index + 1]?.at ?? Number.NEGATIVE_INFINITY;
    if (sample.requests < sampleRequestsMin || sample.endMs - nextMs < sampleMsMin) continue;
    if (sample.errors <= sample.requests / 2) return { failingForMs };
    failingForMs = lastMs - sample.firstErrorMs;
    sample = { endMs: nextMs, requests: 0, errors: 0, firstErrorMs: nextMs };
  }
  return failingForMs !== null || (sample.requests > 0 && sample.errors === 0) ? { failingForMs } : null;
}
