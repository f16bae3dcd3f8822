import { idempotencyKeyHeader, internalHeaders } from '@limpet/core';
import { isForwarded, isHopByHop, isInternal, isRelayedFromProxy, isUnderscoreAlias } from './fields.ts';

/**
 * What the fast lane does with a line of a request. `rebuild`: the head builder of the careful lane makes the head. `careful`: the line changes
 * how the message is read, and the connection leaves the lane. `claim`: goes into the lines that the balancer adds. `from-proxy`: is forwarded
 * only from a trusted proxy.
 */
export type RequestRole =
  | 'pass'
  | 'drop'
  | 'rebuild'
  | 'careful'
  | 'claim'
  | 'from-proxy'
  | 'host'
  | 'cookie'
  | 'accept'
  | 'length'
  | 'connection';

/** The same for a response. */
export type ResponseRole =
  | 'pass'
  | 'drop'
  | 'rebuild'
  | 'length'
  | 'coding'
  | 'connection'
  | 'keep-alive'
  | 'echo'
  | 'no-sessions';

/** A field name in one spelling. */
export interface FieldName {
  readonly spelled: string;
  readonly lower: string;
  readonly inRequest: RequestRole;
  readonly inResponse: ResponseRole;
}

const requestRoles = new Map<string, RequestRole>([
  ['host', 'host'],
  ['cookie', 'cookie'],
  ['accept', 'accept'],
  ['content-length', 'length'],
  ['connection', 'connection'],
  ['via', 'claim'],
  ['x-forwarded-for', 'claim'],
  ['x-forwarded-proto', 'claim'],
  ['x-forwarded-host', 'claim'],
  [idempotencyKeyHeader, 'rebuild'],
  ['max-forwards', 'rebuild'],
  // `Connection: close` names a field, too, which is then removed.
  ['close', 'rebuild'],
  ['proxy-authenticate', 'drop'],
  ['proxy-authorization', 'drop'],
]);

const responseRoles = new Map<string, ResponseRole>([
  ['content-length', 'length'],
  ['transfer-encoding', 'coding'],
  ['connection', 'connection'],
  ['keep-alive', 'keep-alive'],
  ['close', 'rebuild'],
  [internalHeaders.request, 'echo'],
  [internalHeaders.sessions, 'no-sessions'],
  [internalHeaders.verdict, 'rebuild'],
]);

function otherRequestRole(name: string): RequestRole {
  if (isHopByHop(name)) return 'careful';
  if (isInternal(name) || isUnderscoreAlias(name)) return 'drop';
  if (isRelayedFromProxy(name)) return 'from-proxy';
  return isForwarded(name) ? 'drop' : 'pass';
}

function classify(spelled: string): FieldName {
  const lower = spelled.toLowerCase();
  return {
    spelled,
    lower,
    inRequest: requestRoles.get(lower) ?? otherRequestRole(lower),
    inResponse: responseRoles.get(lower) ?? (isInternal(lower) || isHopByHop(lower) ? 'drop' : 'pass'),
  };
}

export const noName = classify('');

/** A power of two. A new name replaces the one in its slot, so invented names cannot make the table grow or a lookup longer. */
const slots = 4_096;
const cachedBytesMax = 64;
const known = new Array<FieldName>(slots).fill(noName);

/** The name that these bytes spell. `hash`: any function of them; it only selects the slot. */
export function fieldNameAt(bytes: Buffer, from: number, to: number, hash: number): FieldName {
  const slot = hash & (slots - 1);
  const cached = known[slot] ?? noName;
  if (cached.spelled.length === to - from && spells(bytes, from, cached.spelled)) return cached;
  const name = classify(bytes.toString('latin1', from, to));
  if (to - from <= cachedBytesMax) known[slot] = name;
  return name;
}

/** Whether the bytes from `from` on begin with the text, or with its first `length` characters. */
export function spells(bytes: Buffer, from: number, text: string, length = text.length): boolean {
  for (let at = 0; at < length; at++) if (bytes[from + at] !== text.charCodeAt(at)) return false;
  return true;
}
