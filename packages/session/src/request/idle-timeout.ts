import { type Encoded, idleTimeoutAttribute, readIdleTimeout } from '@limpet/core';
import { encode, isSameEncoding } from '../codec/codec.ts';
import type { SessionHandle } from '../engine/engine.ts';

/** How long a session may go unused, as the app says by its cookie. */
export interface WantedIdleTimeout {
  /** Milliseconds, null: as long as the cluster lets any session. */
  readonly ms: number | null;
  /** Said of this very session, in this request. Otherwise by the options of `session()`, for sessions that nothing was said of. */
  readonly isOwn: boolean;
}

const encodeLife = (ms: number | null): Encoded =>
  encode(idleTimeoutAttribute, ms === null ? '' : String(Math.round(ms)));

/** What the session's life becomes with the next commit; undefined: it stays. */
export function idleTimeoutAfterChange(
  { attributes }: SessionHandle,
  wanted: WantedIdleTimeout | null,
): Encoded | undefined {
  const stored = attributes.get(idleTimeoutAttribute);
  if (wanted === null || (stored !== undefined && !wanted.isOwn)) return undefined;
  if (stored === undefined && wanted.ms === null && !wanted.isOwn) return undefined;
  const life = encodeLife(wanted.ms);
  return stored !== undefined && isSameEncoding(stored, life) ? undefined : life;
}

let hasWarned = false;

/** Said once: sessions end earlier than their cookie says. */
export function warnOfCappedTimeout({ attributes, createdAt, expiresAt }: SessionHandle): void {
  if (hasWarned || expiresAt === 0) return;
  const lifeMs = readIdleTimeout(attributes.get(idleTimeoutAttribute));
  if (lifeMs === null || lifeMs <= expiresAt - createdAt) return;
  hasWarned = true;
  const [asked, most] = [lifeMs, expiresAt - createdAt].map(formatHours);
  process.emitWarning(
    `the cookie of a session has a maxAge of ${asked}, and every session ends after ${most}: its user has to sign in again then; raise --absolute, or lower maxAge`,
    { code: 'LIMPET_SESSION_CUT' },
  );
}

const formatHours = (ms: number): string => `${Number((ms / 3_600_000).toFixed(2))} h`;
