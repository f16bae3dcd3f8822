import { type Encoded, idleTimeoutAttribute } from '@limpet/core';
import { decode, isSameEncoding } from '../codec/codec.ts';
import { asCopyable, asJson } from '../codec/storable.ts';
import { type CookieData, cookieAttribute, decodeCookie, readCookieData } from '../cookie/stored-cookie.ts';
import type { Engine } from '../engine/engine.ts';
import { isReservedName } from '../request/facade.ts';
import { schemaAttribute } from '../request/hidden-attributes.ts';

/** A session in the format of express-session. */
export interface StoredSession {
  cookie: CookieData;
  [attribute: string]: unknown;
}

/** How a store stands in for the memory store of an unchanged app. */
export interface MemoryStoreRules {
  /** Its `parse` also maps the ids that the app has made. */
  readonly engine: Engine;
  /** One for each secret of the app. The first is stored with each session, so that no store serves the sessions of another. */
  readonly names: readonly string[];
  /** The first of `names`, encoded once, because every request compares it twice. */
  readonly encodedName: Encoded;
  readonly cookieName: string;
  /** Whether the memory store keeps JSON. Otherwise it keeps the objects, and values keep their types. */
  readonly keepsJson: boolean;
  /** The idle timeout of a session whose cookie has no lifetime; null for the cluster's. */
  readonly idleMs: number | null;
  /** The idle timeout that the app has configured in its store, which replaces that of the cookie. */
  readonly lifeOf?: (session: StoredSession, sid: string) => number | null;
}

/** The hidden attribute with the name of the memory store that the session belongs to. */
export const storeAttribute = '$memory-store';

export const isCurrentName = (stored: Encoded | undefined, { encodedName }: MemoryStoreRules): boolean =>
  stored !== undefined && isSameEncoding(stored, encodedName);

/** The hidden attribute with the id that the app has made, where that is not Limpet's. */
export const sidAttribute = '$app-id';

const hidden: ReadonlySet<string> = new Set([
  schemaAttribute,
  idleTimeoutAttribute,
  cookieAttribute,
  storeAttribute,
  sidAttribute,
]);

/** Other middleware allows names that Limpet's sessions reserve, such as `update`. They are stored with this prefix. */
const escapePrefix = '$app:';

export const isHiddenAttribute = (attribute: string): boolean => hidden.has(attribute);

/**
 * The app's values by attribute, as they are stored; without the cookie. Throws LIMPET_NOT_COPYABLE for a value that not even JSON can
 * hold.
 */
export function attributesOf(session: object, keepsJson: boolean): Map<string, unknown> {
  const attributes = new Map<string, unknown>();
  for (const name of Object.keys(session)) {
    if (name === 'cookie') continue;
    const value = (session as StoredSession)[name];
    const stored = keepsJson ? asJson(name, value) : asCopyable(name, value);
    if (stored === undefined && (keepsJson || value !== undefined)) continue;
    const isEscaped = isReservedName(name) || hidden.has(name) || name.startsWith(escapePrefix);
    attributes.set(isEscaped ? escapePrefix + name : name, stored);
  }
  return attributes;
}

/** The session that the attributes hold; null if its cookie has expired. */
export function sessionOf(attributes: ReadonlyMap<string, Encoded>, now: number): StoredSession | null {
  const stored = attributes.get(cookieAttribute);
  const cookie = readCookieData(stored === undefined ? {} : decodeCookie(stored), now);
  if (cookie === null) return null;
  // A memory store gives back no cookie if it was given none.
  const session = (stored === undefined && attributes.has(storeAttribute) ? {} : { cookie }) as StoredSession;
  for (const [attribute, bytes] of attributes) {
    if (hidden.has(attribute)) continue;
    const name = attribute.startsWith(escapePrefix) ? attribute.slice(escapePrefix.length) : attribute;
    const value = decode(bytes);
    // Defined, not assigned: a key named `__proto__` must not become the prototype.
    if (name in session)
      Object.defineProperty(session, name, { value, writable: true, enumerable: true, configurable: true });
    else session[name] = value;
  }
  return session;
}

/** The text in a hidden attribute, or null. */
export function textOf(attributes: ReadonlyMap<string, Encoded>, attribute: string): string | null {
  const stored = attributes.get(attribute);
  return stored === undefined ? null : String(decode(stored));
}
