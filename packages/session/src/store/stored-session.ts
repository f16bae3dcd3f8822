import { types } from 'node:util';
import { type Encoded, idleTimeoutAttribute } from '@limpet/core';
import { decode } from '../codec/codec.ts';
import { intoOwnRealm } from '../codec/realm.ts';
import { isSameValue } from '../codec/same-value.ts';
import type { Engine } from '../engine/engine.ts';
import { isReservedName } from '../request/facade.ts';
import { schemaAttribute } from '../request/hidden-attributes.ts';
import { type CookieData, cookieAttribute, cookieOf, isCookie, type Timed } from './expiry.ts';
import type { Cell, ValueFormat } from './values.ts';

/** A session in the format of express-session. */
export interface StoredSession {
  cookie: CookieData;
  [attribute: string]: unknown;
}

/** The hidden attributes that say which memory store a session belongs to, and under which key. */
export const storeAttributes = {
  /** The store's name with the app's first secret. */
  name: '$memory-store',
  /** Its name with the second secret, which is the first again after a rollback. */
  formerName: '$former-store',
  /** What the requests of a store have in common that the app has made during a request. */
  scope: '$store-scope',
  /** The app's key. */
  sid: '$app-id',
} as const;

const hidden: ReadonlySet<string> = new Set([
  schemaAttribute,
  idleTimeoutAttribute,
  cookieAttribute,
  ...Object.values(storeAttributes),
]);

export const isHiddenAttribute = (attribute: string): boolean => hidden.has(attribute);

/** From 11.2 on, @fastify/session keeps a session's key at a sign-in, and changes `generation` in this attribute instead. */
export const generationAttribute = '__fastifySessionMetadata';

const notAppData: ReadonlySet<string> = new Set([...hidden, generationAttribute]);

/** False for what Limpet and the middleware keep for themselves. */
export const isAppData = (attribute: string): boolean => !notAppData.has(attribute);

/** Other middleware allows names that Limpet's sessions reserve, such as `update`. They are stored with this prefix. */
const escapePrefix = '$app:';

/** The only attribute of a record that is no plain object, such as a text that the app keeps in its store. */
const valueAttribute = '$value';

type Cells = ReadonlyMap<string, Cell>;

/** Reads the attributes. `shared` has the cells that other readers use, and gets the new ones. */
export function readCells({ attributes }: Timed, format: ValueFormat, shared?: Map<string, Cell>): Map<string, Cell> {
  const cells = new Map<string, Cell>();
  for (const [attribute, bytes] of attributes) {
    if (hidden.has(attribute)) continue;
    const known = shared?.get(attribute);
    const cell = known !== undefined && isSameValue(known.bytes, bytes) ? known : format.cellOf(bytes);
    cells.set(attribute, cell);
    shared?.set(attribute, cell);
  }
  return cells;
}

/** A session of `session()` has no cookie data, and express-session cannot do without. */
export const readCookie = (session: Timed, engine: Engine): CookieData | null =>
  cookieOf(session, engine) ?? (session.attributes.has(storeAttributes.name) ? null : {});

/** The object that the app gets. */
export function showSession(cells: Cells, cookie: CookieData | null, format: ValueFormat): StoredSession {
  const whole = cells.get(valueAttribute);
  if (whole !== undefined) return format.show(whole) as StoredSession;
  const session = (cookie === null ? {} : { cookie: showCookie(cookie, format) }) as StoredSession;
  for (const [attribute, cell] of cells) {
    const name = attribute.startsWith(escapePrefix) ? attribute.slice(escapePrefix.length) : attribute;
    const value = format.show(cell);
    // Defined, not assigned: a key named `__proto__` must not become the prototype.
    if (name in session)
      Object.defineProperty(session, name, { value, writable: true, enumerable: true, configurable: true });
    else session[name] = value;
  }
  return session;
}

function showCookie(cookie: CookieData, format: ValueFormat): CookieData {
  const shown: Record<string, unknown> = { ...cookie };
  for (const name in shown) {
    const value = shown[name];
    if (typeof value === 'object' && value !== null)
      shown[name] = types.isDate(value) ? format.showDate(value) : intoOwnRealm(structuredClone(value));
  }
  return shown;
}

/** The app's values by attribute, without the cookie. A value that equals its cell in `known` gets that cell. Throws LIMPET_NOT_COPYABLE. */
export function storeCells(session: unknown, format: ValueFormat, known: Cells | null): Map<string, Cell> {
  const cells = new Map<string, Cell>();
  const add = (attribute: string, name: string, value: unknown): void => {
    const cell = format.store(name, value, known?.get(attribute));
    if (cell !== undefined) cells.set(attribute, cell);
  };
  if (!isCookie(session) || types.isDate(session)) add(valueAttribute, 'session', session);
  else {
    for (const name of Object.keys(session)) {
      const value = session[name];
      if (name !== 'cookie' || !isCookie(value)) add(isEscaped(name) ? escapePrefix + name : name, name, value);
    }
  }
  return cells;
}

const isEscaped = (name: string): boolean =>
  isReservedName(name) ||
  (name.startsWith('$') && (hidden.has(name) || name === valueAttribute || name.startsWith(escapePrefix)));

/** The text in a hidden attribute, or null. */
export function textOf(attributes: ReadonlyMap<string, Encoded>, attribute: string): string | null {
  const stored = attributes.get(attribute);
  return stored === undefined ? null : String(decode(stored));
}
