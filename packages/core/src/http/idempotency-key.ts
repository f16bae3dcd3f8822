import { type KeyName, parseKeyName } from '../base/ids.ts';

/**
 * With an `Idempotency-Key` (draft-ietf-httpapi-idempotency-key-header), a client declares that two requests are the same. This file only
 * parses it; retry.ts and stored-responses.ts decide what happens to the request.
 */

export const idempotencyKeyHeader = 'idempotency-key';
/** Characters of a key, the quotes not counted. */
export const keyLengthMax = 255;

export type KeyHeader =
  | { readonly kind: 'none' }
  | { readonly kind: 'key'; readonly text: string }
  /** `why` completes "the Idempotency-Key …". */
  | { readonly kind: 'malformed'; readonly why: string };

const malformed = (why: string): KeyHeader => ({ kind: 'malformed', why });

const printable = /^[\x20-\x7e]*$/;
/** Excludes quote, backslash and comma, to reject an incomplete string and two headers that a proxy has joined. */
const bare = /^[\x21\x23-\x2b\x2d-\x5b\x5d-\x7e]+$/;

/**
 * Reads the values of every `Idempotency-Key` line of a request. A Structured Field string (`"8e03…"`, RFC 9651 §4.2.5) and the
 * bare form in wide use (`8e03…`) name the same key. Parameters behind a string have no meaning and are refused.
 */
export function parseKeyHeader(values: readonly string[]): KeyHeader {
  const [value, second] = values;
  if (value === undefined) return { kind: 'none' };
  if (second !== undefined) return malformed('was sent more than once');
  const text = value.trim();
  const key = text.startsWith('"') ? unquote(text) : bare.test(text) ? text : null;
  if (key === null) return malformed('is neither a quoted string nor a word of visible ASCII characters');
  if (key === '') return malformed('is empty');
  if (key.length > keyLengthMax) return malformed(`is longer than ${keyLengthMax} characters`);
  return { kind: 'key', text: key };
}

/** The content of a Structured Field string, null when it is none. */
function unquote(text: string): string | null {
  if (text.length < 2 || !text.endsWith('"') || !printable.test(text)) return null;
  const inner = text.slice(1, -1);
  const isWhole = /^(?:[^"\\]|\\["\\])*$/.test(inner);
  return isWhole ? inner.replace(/\\(["\\])/g, '$1') : null;
}

/** The balancer sends the worker only digests, so the client's text is never stored. */
export interface IdempotencyDigests {
  /** Names the key within its session. */
  readonly key: KeyName;
  /** The fingerprint of method, target and body. It detects a key that is reused for a different request. */
  readonly print: string;
}

const printPattern = /^[A-Za-z0-9_-]{22}$/;

export const formatIdempotencyDigests = ({ key, print }: IdempotencyDigests): string => `${key}.${print}`;

export function parseIdempotencyDigests(text: string): IdempotencyDigests | null {
  const [name = '', print = '', ...more] = text.split('.');
  const key = parseKeyName(name);
  return key !== null && more.length === 0 && printPattern.test(print) ? { key, print } : null;
}
