import { affinityMissLogMs } from '../limits/limits.ts';
import type { Logger } from './log.ts';

/** Three warnings of one kind are enough to show what they have in common. */
const usual = { most: 3, everyMs: affinityMissLogMs };

interface WarningWindow {
  sinceMs: number;
  told: number;
  untold: number;
}

const kindsOf = new WeakMap<object, Map<string, WarningWindow>>();

/**
 * Logs a warning that many requests may cause: at most three times in 10 s by default. The next one says how many were left out. `key`: the
 * kind of warning that is counted; the number of kinds must be bounded.
 */
export function warnRateLimited(
  log: Pick<Logger, 'warn'>,
  key: string,
  fields: object,
  text: string,
  { most, everyMs } = usual,
): void {
  const kinds = kindsOf.get(log) ?? new Map<string, WarningWindow>();
  kindsOf.set(log, kinds);
  const nowMs = performance.now();
  const kind = kinds.get(key) ?? { sinceMs: nowMs, told: 0, untold: 0 };
  kinds.set(key, kind);
  if (nowMs - kind.sinceMs >= everyMs) Object.assign(kind, { sinceMs: nowMs, told: 0 });
  if (kind.told >= most) {
    kind.untold += 1;
    return;
  }
  log.warn(kind.untold === 0 ? fields : { ...fields, untold: kind.untold }, text);
  kind.told += 1;
  kind.untold = 0;
}
