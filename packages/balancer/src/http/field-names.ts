import { idempotencyKeyHeader, internalHeaders } from '@limpet/core';
import { spells } from '../bytes/byte-range.ts';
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
  /** The name and its colon as words of four bytes, of which the last overlaps the one before. Empty if it is too short or too long. */
  readonly words: readonly number[];
  /** The slot of the name that followed it last time. */
  nextSlot: number;
}

const requestRoles = new Map<string, RequestRole>([
  ['host', 'host'],
  ['cookie', 'cookie'],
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

/** A longer name is not kept. */
const cachedBytesMax = 64;

function wordsOf(text: string): readonly number[] {
  const bytes = Buffer.from(text, 'latin1');
  const words: number[] = [];
  for (let at = 0; at < bytes.length; at += 4) words.push(bytes.readInt32LE(Math.min(at, bytes.length - 4)));
  return words;
}

function classify(spelled: string): FieldName {
  const lower = spelled.toLowerCase();
  return {
    spelled,
    lower,
    inRequest: requestRoles.get(lower) ?? otherRequestRole(lower),
    inResponse: responseRoles.get(lower) ?? (isInternal(lower) || isHopByHop(lower) ? 'drop' : 'pass'),
    words: spelled.length < 3 || spelled.length > cachedBytesMax ? [] : wordsOf(`${spelled}:`),
    nextSlot: 0,
  };
}

/** Stands before the first line of a head. */
export const startOfHead = (): FieldName => classify('');

/** A power of two. A new name replaces the one in its slot, so invented names cannot make the table grow or a lookup longer. */
const slots = 4_096;
const known = new Array<FieldName>(slots).fill(classify('Host'));

/** The name that followed `previous` last time, if it stands at `from` with its colon. Most heads repeat the order of their lines. */
export function expectedNameAt(view: DataView, from: number, end: number, previous: FieldName): FieldName | null {
  const name = known[previous.nextSlot] as FieldName;
  const { words } = name;
  const lastAt = from + name.spelled.length + 1 - 4;
  if (words.length === 0 || lastAt + 4 > end) return null;
  for (let index = 0; index < words.length; index++)
    if (view.getInt32(Math.min(from + 4 * index, lastAt), true) !== words[index]) return null;
  return name;
}

/** The name between `from` and the colon at `to`. `hash`: any function of its bytes; it only selects the slot. */
export function fieldNameAt(bytes: Buffer, from: number, to: number, hash: number, previous: FieldName): FieldName {
  const slot = hash & (slots - 1);
  const cached = known[slot] as FieldName;
  previous.nextSlot = slot;
  if (cached.spelled.length === to - from && spells(bytes, from, cached.spelled)) return cached;
  const name = classify(bytes.toString('latin1', from, to));
  if (to - from <= cachedBytesMax) known[slot] = name;
  return name;
}
