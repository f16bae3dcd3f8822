import type { Encoded } from '@limpet/core';
import { decode } from '../codec/codec.ts';

/** The cookie data that express-session and similar libraries store with a session. */
export interface CookieData {
  /** When the session ends. If null, it ends when the browser closes or at the cluster's idle timeout. */
  readonly expires?: Date | null;
  readonly originalMaxAge?: number | null;
  readonly [attribute: string]: unknown;
}

/** The attribute for the cookie data. `cookie` is already a property of Limpet's own sessions. */
export const cookieAttribute = '$cookie';

/**
 * Every request moves the expiry, and a write per read would be expensive. So the expiry is stored only when it has moved by `lagShare` of
 * the cookie's lifetime, or by `lagMsMax`. The session is served for that much longer, so that it never ends early.
 */
const lagShare = 1 / 20;
const lagMsMax = 5_000;
const lagOf = ({ originalMaxAge }: CookieData): number => Math.min((originalMaxAge ?? 0) * lagShare, lagMsMax);

/** Returns null if the session has expired. */
export function readCookieData(stored: CookieData, now: number): CookieData | null {
  const { expires } = stored;
  return expires instanceof Date && now >= expires.getTime() + lagOf(stored) ? null : stored;
}

/** Returns the data to store, or null if `stored` is close enough. `cookie` is a cookie object or its JSON form. */
export function moveExpiry(stored: CookieData | null, cookie: object): CookieData | null {
  const data = dataOf(cookie);
  if (stored === null) return data;
  const lag = lagOf(stored);
  const isNear = (a: unknown, b: unknown): boolean => a === b || Math.abs(Number(a) - Number(b)) < lag;
  const isSame =
    isNear(data.expires ?? null, stored.expires ?? null) &&
    // express-session recomputes this from the expiry, and sometimes loses a millisecond.
    isNear(data.originalMaxAge ?? null, stored.originalMaxAge ?? null) &&
    hasSamePlace(data, stored);
  return isSame ? null : data;
}

/** Whether `moved` differs only by the later expiry that every request gives a cookie with a `maxAge`. */
export const isProlonged = (stored: CookieData, moved: CookieData): boolean =>
  typeof stored.originalMaxAge === 'number' &&
  Number(moved.expires) > Number(stored.expires) &&
  moveExpiry({ ...stored, expires: moved.expires ?? null }, moved) === null;

/**
 * The idle timeout in milliseconds, or null for the cluster's default. It is rounded to seconds, because express-session recomputes
 * `originalMaxAge` on every request, and is a little longer than the cookie's lifetime, which is checked separately.
 */
export const lifeOf = ({ originalMaxAge }: CookieData): number | null =>
  typeof originalMaxAge === 'number' ? roundLife(originalMaxAge) : null;

/** Like `lifeOf`, for a cookie that may have only a fixed expiry, as @fastify/session allows. */
export const lifeAt = (cookie: CookieData, now: number): number | null =>
  lifeOf(cookie) ?? (cookie.expires instanceof Date ? roundLife(cookie.expires.getTime() - now) : null);

/** Twenty years. The session log has 32 bits for a time in seconds. */
const lifeMsMax = 20 * 365 * 24 * 3_600_000;

const roundLife = (ms: number): number =>
  (Math.round(Math.max(0, ms < lifeMsMax ? ms : lifeMsMax) / 1_000) + 1) * 1_000 + lagMsMax;

function dataOf(cookie: object): CookieData {
  const shown: CookieData = 'toJSON' in cookie && typeof cookie.toJSON === 'function' ? cookie.toJSON() : cookie;
  const data: Record<string, unknown> = {};
  for (const name of Object.keys(shown))
    if (shown[name] !== undefined && name !== '__proto__') data[name] = shown[name];
  if (typeof data.expires === 'string') data.expires = new Date(data.expires);
  return data;
}

/** @fastify/session sets `originalExpires` to the expiry that it has read, so it differs after every write. */
const times: ReadonlySet<string> = new Set(['expires', 'originalMaxAge', 'originalExpires']);

/** Compares everything but the times. */
function hasSamePlace(a: CookieData, b: CookieData): boolean {
  const isSame = (name: string): boolean =>
    a[name] === b[name] || times.has(name) || JSON.stringify(a[name]) === JSON.stringify(b[name]);
  return Object.keys(a).every(isSame) && Object.keys(b).every(isSame);
}

/** Every request reads the cookie data twice and seldom changes it, and V8 takes microseconds to set up a deserializer. */
const decoded = new WeakMap<Encoded, CookieData>();

/** The result belongs to the caller. */
export function decodeCookie(bytes: Encoded): CookieData {
  const known = decoded.get(bytes);
  if (known !== undefined) return copyOf(known);
  const data = decode(bytes) as CookieData;
  const isFlat = (value: unknown) => typeof value !== 'object' || value === null || value === data.expires;
  if (Object.values(data).every(isFlat)) decoded.set(bytes, copyOf(data));
  return data;
}

const copyOf = (data: CookieData): CookieData =>
  data.expires instanceof Date ? { ...data, expires: new Date(data.expires) } : { ...data };
