/** connect-redis rounds a life up to a second, and the clocks of two machines differ a little. */
const toleranceMs = 2_000;

/** What Redis shows of one of connect-redis' keys. Times are milliseconds since the epoch. */
export interface KeyExpiry {
  readonly nowMs: number;
  /** Negative if the key never expires. */
  readonly leftMs: number;
  /** At least this long, nobody has used the key. */
  readonly unusedMs: number;
  /** As the session was last saved; null if its cookie has no lifetime. */
  readonly cookieEndsAt: number | null;
  /** The expiry that Limpet has last given the key, and the limit that held then. */
  readonly renewal: { readonly endsAt: number; readonly lifeMsMax: number } | null;
}

const isRenewedByLimpet = ({ nowMs, leftMs, renewal }: KeyExpiry): boolean =>
  renewal !== null && Math.abs(nowMs + leftMs - renewal.endsAt) <= toleranceMs;

/** Unless connect-redis has a `ttl` that overrides the cookie, no key of it expires before the cookie that it contains. */
export const showsOwnTtl = (key: KeyExpiry): boolean =>
  key.leftMs >= 0 && !isRenewedByLimpet(key) && key.nowMs + key.leftMs < (key.cookieEndsAt ?? 0) - toleranceMs;

/** The longest life that a renewal may give the session: the one that connect-redis gave it. Infinite if the cookie alone decides. */
export function lifeMsMaxOf(key: KeyExpiry, hasOwnTtl: boolean): number {
  if (key.renewal !== null && isRenewedByLimpet(key)) return key.renewal.lifeMsMax;
  const followsCookie = key.cookieEndsAt !== null && !hasOwnTtl;
  return key.leftMs < 0 || followsCookie ? Number.POSITIVE_INFINITY : key.leftMs + key.unusedMs;
}
