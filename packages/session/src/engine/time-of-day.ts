import type { Engine } from './engine.ts';

/** A smaller change of the gap is rounding, which must not make two reads of a session show different expiries. */
const toleranceMs = 2;

/** How far the cluster's clock is ahead of the time of day. A process belongs to one cluster. */
let aheadMs = 0;

const measureGap = (now: () => number): number => Math.floor(now()) - Date.now();

/**
 * Converts a time of a session, such as `touchedAt`, from its engine's clock to the time of day. The two drift apart when the machine sleeps
 * or its clock is set, so no time of a session may be compared with `Date.now()` or shown without this.
 */
export function toTimeOfDay({ now }: Pick<Engine, 'now'>, at: number): number {
  if (now === undefined) return at;
  // The process may have been descheduled between its readings of the two clocks, so it measures again.
  if (Math.abs(measureGap(now) - aheadMs) > toleranceMs) aheadMs = measureGap(now);
  return at - aheadMs;
}
