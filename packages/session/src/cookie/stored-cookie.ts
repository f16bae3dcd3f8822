/** The data of a session's cookie, as express-session and its kin keep it with the session. */
export interface CookieData {
  /** When the session ends, null: with the browser, and here after the cluster's idle limit. */
  readonly expires?: Date | null;
  readonly originalMaxAge?: number | null;
  readonly [attribute: string]: unknown;
}

/** The attribute that holds it. `cookie` is taken: Limpet's own sessions have a property of that name. */
export const cookieAttribute = '$cookie';

/**
 * Every request moves the expiry, and a write for each read would be dear: a move is stored once it is this share of the
 * cookie's life, or this many milliseconds. The session is served for that much longer, so that none ends too early.
 */
const lagShare = 1 / 20;
const lagMsMax = 5_000;
const lagOf = ({ originalMaxAge }: CookieData): number => Math.min((originalMaxAge ?? 0) * lagShare, lagMsMax);

/** The data with which a session layer makes its cookie again; null when the session has expired. */
export function readCookieData(stored: CookieData, now: number): CookieData | null {
  const { expires } = stored;
  return expires instanceof Date && now >= expires.getTime() + lagOf(stored) ? null : stored;
}

/** What to store in the place of `stored`, null: it is good as it is. `cookie`: a live one, or what JSON has left of it. */
export function moveExpiry(stored: CookieData | null, cookie: object): CookieData | null {
  const data = dataOf(cookie);
  if (stored === null) return data;
  const lag = lagOf(stored);
  const isNear = (a: unknown, b: unknown): boolean => a === b || Math.abs(Number(a) - Number(b)) < lag;
  const isSame =
    isNear(data.expires ?? null, stored.expires ?? null) &&
    // express-session computes it anew from the expiry, and loses a millisecond now and then.
    isNear(data.originalMaxAge ?? null, stored.originalMaxAge ?? null) &&
    JSON.stringify(placeOf(data)) === JSON.stringify(placeOf(stored));
  return isSame ? null : data;
}

/**
 * For how long the session may go unused, in milliseconds; null: as the cluster says. In whole seconds, and a little longer than the cookie says,
 * which has an expiry of its own: express-session computes it anew with every request.
 */
export const lifeOf = ({ originalMaxAge }: CookieData): number | null =>
  typeof originalMaxAge === 'number' ? (Math.round(Math.max(0, originalMaxAge) / 1_000) + 1) * 1_000 + lagMsMax : null;

function dataOf(cookie: object): CookieData {
  const shown: object = 'toJSON' in cookie && typeof cookie.toJSON === 'function' ? cookie.toJSON() : cookie;
  const entries = Object.entries(shown).filter(([, value]) => value !== undefined);
  const data: CookieData = Object.fromEntries(entries);
  return typeof data.expires === 'string' ? { ...data, expires: new Date(data.expires) } : data;
}

/** Everything but the times. */
const placeOf = ({ expires: _, originalMaxAge: __, ...place }: CookieData): object => place;
