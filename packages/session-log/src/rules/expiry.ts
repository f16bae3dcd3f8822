import { type Lifetimes, logKeptMs, tombstoneKeptMs, touchGraceMs } from '@limpet/core';

/** What the index of the session log says of a session's life. Times are Unix milliseconds. */
export interface IndexedLifetime {
  readonly isDeleted: boolean;
  readonly touchedAt: number;
  readonly expiresAt: number;
  /** Its own idle limit; 0: that of the cluster. */
  readonly lifeSeconds: number;
  /** 0: no other log has an older record of it. Else the longest own idle limit in such a record. */
  readonly formerLifeSeconds: number;
}

/** `end`: it has expired, and needs a tombstone. `forget`: no record of it in any log can pass for a live session. */
export type Expiry = 'keep' | 'end' | 'forget';

/** With more tombstones in one log, as in a crowded log, those that hide no record in another log are kept only as long as a retry can come. */
export const tombstonesMax = 100_000;

export function decideExpiry(life: IndexedLifetime, lifetimes: Lifetimes, nowMs: number): Expiry {
  const { isDeleted, touchedAt, expiresAt, lifeSeconds } = life;
  if (nowMs > expiresAt + logKeptMs(lifetimes)) return 'forget';
  const idleForMs = nowMs - touchedAt - 2 * touchGraceMs(lifetimes);
  const isNeeded = idleForMs <= neededMs(life, lifetimes);
  if (isDeleted) {
    const isYoung = nowMs - touchedAt <= tombstoneKeptMs(lifetimes);
    return isNeeded || isYoung ? 'keep' : 'forget';
  }
  if (nowMs > expiresAt) return 'end';
  if (idleForMs <= (1_000 * lifeSeconds || lifetimes.idleMs)) return 'keep';
  return isNeeded ? 'end' : 'forget';
}

/** The last moment at which `decideExpiry` says `keep`, unless the session is used again. */
export function keptUntil(life: IndexedLifetime, lifetimes: Lifetimes): number {
  const { isDeleted, touchedAt, expiresAt, lifeSeconds } = life;
  const idleSince = touchedAt + 2 * touchGraceMs(lifetimes);
  if (!isDeleted) return Math.min(expiresAt, idleSince + (1_000 * lifeSeconds || lifetimes.idleMs));
  const neededUntil = Math.max(idleSince + neededMs(life, lifetimes), touchedAt + tombstoneKeptMs(lifetimes));
  return Math.min(expiresAt + logKeptMs(lifetimes), neededUntil);
}

/** For so long after its last use, an older record of the session may pass for live, or a retry may ask for it. */
function neededMs({ formerLifeSeconds }: IndexedLifetime, lifetimes: Lifetimes): number {
  const formerMs = formerLifeSeconds === 0 ? 0 : Math.max(1_000 * formerLifeSeconds, lifetimes.idleMs);
  return Math.max(formerMs, logKeptMs(lifetimes));
}
