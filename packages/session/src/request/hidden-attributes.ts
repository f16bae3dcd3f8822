import {
  type Encoded,
  evictableMark,
  idleTimeoutAttribute,
  isEvictable,
  LimpetError,
  readIdleTimeout,
  type WarningCode,
} from '@limpet/core';
import { decode, encode, isSameEncoding } from '../codec/codec.ts';
import type { SessionHandle } from '../engine/engine.ts';

/** The version of the app's session format. It applies to the whole app, whichever session API it uses. */
export interface SchemaOptions {
  /**
   * An integer from 1, the default. Raise it when older versions of the app cannot use the data that this one writes. To them, the
   * users of the sessions that this version has changed have no session.
   */
  readonly schema?: number;
  /** The other schemas that this version can read. Default: all lower ones. */
  readonly reads?: readonly number[];
}

/**
 * Holds the highest schema that has changed the session; absent means 1. As an attribute, it is written atomically with the data in every
 * store. It is hidden from apps.
 */
export const schemaAttribute = '$schema';

let own: SchemaOptions | null = null;

/** Throws LIMPET_SESSION_OPTION if the app has already declared different values. */
export function declareSchema(options: SchemaOptions): void {
  const { schema, reads } = options;
  if (schema === undefined && reads === undefined) return;
  if (own !== null && (own.schema !== schema || String(own.reads) !== String(reads)))
    throw new LimpetError('LIMPET_SESSION_OPTION', {
      problems: 'schema, reads: apply to the whole app, which has already set other values',
    });
  own = options;
}

function schemaOf({ attributes }: SessionHandle): number {
  const stored = attributes.get(schemaAttribute);
  return stored === undefined ? 1 : (decode(stored) as number);
}

/** Whether this version of the app can read the session. */
export function isReadable(handle: SessionHandle): boolean {
  const [schema, { schema: current = 1, reads }] = [schemaOf(handle), own ?? {}];
  return schema === current || (reads?.includes(schema) ?? schema < current);
}

/** For use outside a request, where no new session can take its place. Throws LIMPET_SESSION_SCHEMA. */
export function assertReadable(handle: SessionHandle | null): void {
  if (handle !== null && !isReadable(handle)) throw new LimpetError('LIMPET_SESSION_SCHEMA');
}

/** The schema to store with a change. It never decreases, because data of a newer version may still be in the session. */
export function schemaAfterChange(handle: SessionHandle): Encoded | undefined {
  const { schema = 1 } = own ?? {};
  return schema > schemaOf(handle) ? encode(schemaAttribute, schema) : handle.attributes.get(schemaAttribute);
}

/** The idle timeout that follows from the cookie's `maxAge`. */
export interface WantedIdleTimeout {
  /** Null for the cluster's default. */
  readonly ms: number | null;
  /** True if this request set it. Otherwise it comes from the options of `session()`, and does not override a stored timeout. */
  readonly isOwn: boolean;
  /** The app has given the session no lifetime: `ms` is not the cookie's, and the session may be ended to make room. */
  readonly isEvictable?: boolean;
}

const encodeLife = ({ ms, isEvictable }: WantedIdleTimeout): Encoded =>
  encode(
    idleTimeoutAttribute,
    `${isEvictable ? evictableMark : ''}${ms === null ? '' : Math.round(Math.min(ms, lifeMsMax))}`,
  );

/** The idle timeout to store with the next commit, or undefined if it is unchanged. */
export function idleTimeoutAfterChange(
  { attributes }: SessionHandle,
  wanted: WantedIdleTimeout | null,
): Encoded | undefined {
  const stored = attributes.get(idleTimeoutAttribute);
  if (wanted === null || (stored !== undefined && !wanted.isOwn)) return undefined;
  if (stored === undefined && wanted.ms === null && !wanted.isOwn && !wanted.isEvictable) return undefined;
  const life = encodeLife(wanted);
  return stored !== undefined && isSameEncoding(stored, life) ? undefined : life;
}

/** The longest idle timeout of a session: twenty years. The session log has 32 bits for a time in seconds. */
export const lifeMsMax = 20 * 365 * 24 * 3_600_000;

let hasWarned = false;

/** Warns once if `--absolute` ends sessions before their cookie's `maxAge`. */
export function warnOfCappedTimeout({ attributes, createdAt, expiresAt }: SessionHandle): void {
  if (hasWarned || expiresAt === 0 || isEvictable(attributes.get(idleTimeoutAttribute))) return;
  const lifeMs = readIdleTimeout(attributes.get(idleTimeoutAttribute));
  if (lifeMs === null || lifeMs <= expiresAt - createdAt) return;
  const [asked, most] = [lifeMs, expiresAt - createdAt].map(formatLife);
  // The session's two times are read from the clock one after the other, so equal limits may differ by a moment.
  if (asked === most) return;
  hasWarned = true;
  process.emitWarning(
    `the cookie of a session has a maxAge of ${asked}${lifeMs === lifeMsMax ? ' or more' : ''}, and every session ends after ${most}: its user has to sign in again then; raise --absolute, or lower maxAge`,
    { code: 'LIMPET_SESSION_CUT' satisfies WarningCode },
  );
}

const formatLife = (ms: number): string =>
  ms < 3_599_500 ? `${Math.round(ms / 1_000)} s` : `${Number((ms / 3_600_000).toFixed(2))} h`;
