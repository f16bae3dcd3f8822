import type { SessionId } from '../base/ids.ts';
import { putWord, type SipKey, sipHash, sipKey, wordAt } from '../base/siphash.ts';
import { assert } from '../base/unreachable.ts';

/*
 * 30 bytes: 1 version (high nibble) and version slot (low nibble), 5 placement, 16 random, 8 MAC of the 22 bytes before it.
 * 40 base64url characters hold exactly 240 bits: no padding, no spare bits, so every id has one spelling and a string
 * comparison is an identity.
 */
export const sessionIdCharacters = 40;
export const placementBytes = 5;
export const randomBytes = 16;
export const versionSlotMax = 15;
/** With a store that machines can share, the version slots from this one on are for canaries. So no deploy's users are taken for theirs. */
export const firstCanarySlot = 8;

/** Signs the ids that stand for those of an app's own generator. They never leave a worker, and no request is accepted with this key. */
export const derivedIdKey: SipKey = sipKey(new Uint8Array(16));

const version = 1;
const placementAt = 1;
const randomAt = placementAt + placementBytes;
const macAt = randomAt + randomBytes;
const idBytes = macAt + 8;

/** The bytes being read: written and read within one synchronous call, so that a request allocates nothing for it. */
const scratch = new Uint8Array(idBytes);

/** The id made of these parts, signed. `random` must come from a cryptographic source: it is what makes an id secret. */
export function formatSessionId(
  parts: { readonly versionSlot: number; readonly placement: Uint8Array; readonly random: Uint8Array },
  macKey: SipKey,
): SessionId {
  const { versionSlot, placement, random } = parts;
  assert(
    Number.isInteger(versionSlot) && versionSlot >= 0 && versionSlot <= versionSlotMax,
    `a version slot is 0 … ${versionSlotMax}, not ${versionSlot}`,
  );
  assert(placement.length === placementBytes, `a placement has ${placementBytes} bytes, not ${placement.length}`);
  assert(random.length === randomBytes, `a session id has ${randomBytes} random bytes, not ${random.length}`);
  const bytes = new Uint8Array(idBytes);
  bytes[0] = (version << 4) | versionSlot;
  bytes.set(placement, placementAt);
  bytes.set(random, randomAt);
  const mac = sipHash(macKey, bytes, macAt);
  putWord(bytes, macAt, mac.low);
  putWord(bytes, macAt + 4, mac.high);
  return encode(bytes) as SessionId;
}

/**
 * The id spelled by `text` when one of the keys signed it, else null; never throws. Costs about 0.5 µs per key for a
 * well-formed text and almost nothing for any other.
 */
export function parseSessionId(text: string, macKeys: readonly SipKey[]): SessionId | null {
  if (text.length !== sessionIdCharacters) return null;
  if (!decode(text, sessionIdCharacters, scratch)) return null;
  if ((scratch[0] ?? 0) >>> 4 !== version) return null;
  const low = wordAt(scratch, macAt);
  const high = wordAt(scratch, macAt + 4);
  let found = 0;
  for (const key of macKeys) {
    const mac = sipHash(key, scratch, macAt);
    // Compare all bits under all keys: an early exit would tell an attacker how much of the MAC is right, and which key signs.
    const difference = (mac.low ^ low) | (mac.high ^ high);
    found |= ~(difference | -difference) >>> 31;
  }
  return found === 1 ? (text as SessionId) : null;
}

/**
 * An id as express-session and @fastify/session write it into a cookie: `s:` or nothing, the id, a dot, and the app's own
 * signature, 32 bytes in base64. Percent-encoded or not, and nothing around it: any other text stays what it is.
 */
const signed = /^(?:s(?::|%3[Aa]))?([A-Za-z0-9_-]{40})\.(?:[A-Za-z0-9+/]|%2[BbFf]){43}$/;

/** From 11.2 on, @fastify/session signs `["<key>","<generation>"]` in base64url. These characters end with the key. */
const signedPair = /session(?::|%3[Aa])v1\.([\w-]{56})/;

/** The key in the first such value of a cookie or a `Cookie` header. */
export function keyOfSignedPair(text: string): string | undefined {
  const pair = text.includes('v1.') ? signedPair.exec(text)?.[1] : undefined;
  if (pair === undefined) return undefined;
  const bytes = new Uint8Array(2 + sessionIdCharacters);
  decode(pair, pair.length, bytes);
  return String.fromCharCode(...bytes.subarray(2));
}

/**
 * Strips the signature that an app's session middleware has added to a cookie value. Only the app has the secret to check it; Limpet relies
 * on the id's own MAC.
 */
export const unsigned = (value: string): string =>
  value.length === sessionIdCharacters ? value : (signed.exec(value)?.[1] ?? keyOfSignedPair(value) ?? value);

/** The 5 bytes that are ranked. `regenerate` and `renew` keep them, so that the new id has the same primary. */
export function placementOf(id: SessionId): Uint8Array {
  const placement = new Uint8Array(placementBytes);
  readPlacement(id, placement);
  return placement;
}

/** Like `placementOf` without the allocation, because ranking runs on every request. */
export function readPlacement(id: SessionId, target: Uint8Array): void {
  // Version and placement are the first 6 bytes: 8 whole characters.
  decode(id, 8, scratch);
  for (let at = 0; at < placementBytes; at++) target[at] = scratch[placementAt + at] ?? 0;
}

/** Writes all 30 bytes of the id into `target`. */
export function readIdBytes(id: SessionId, target: Uint8Array): void {
  decode(id, sessionIdCharacters, target);
}

/** The version slot in which the session was created. */
export function versionSlotOf(id: SessionId): number {
  decode(id, 4, scratch);
  return (scratch[0] ?? 0) & versionSlotMax;
}

/** 0 to 65,535; lower buckets are shifted first. Taken from the unhashed placement, so it is independent of the ranking. */
export const shiftBucketIn = (placement: Uint8Array): number => ((placement[0] ?? 0) << 8) | (placement[1] ?? 0);

export function shiftBucketOf(id: SessionId): number {
  decode(id, 4, scratch);
  return ((scratch[placementAt] ?? 0) << 8) | (scratch[placementAt + 1] ?? 0);
}

// This key can be public: the id is hidden because its 168 secret bits are reduced to 32.
const shortKey = sipKey(new Uint8Array(16).fill(0x4c));

/** 8 hex digits that identify a session in logs. They give no access, because 2¹³⁶ ids share each value. */
export function shortHash(id: SessionId): string {
  const characters = new Uint8Array(id.length);
  for (let at = 0; at < id.length; at++) characters[at] = id.charCodeAt(at);
  return sipHash(shortKey, characters).high.toString(16).padStart(8, '0');
}

/* Base64 of whole groups only, in the alphabet of URLs (RFC 4648 §5): no padding, no spare bits, one spelling. */

const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
const notInAlphabet = 0xff;
const values = new Uint8Array(128).fill(notInAlphabet);
for (let value = 0; value < alphabet.length; value++) values[alphabet.charCodeAt(value)] = value;

/** Decodes the first `characters` (a multiple of 4) of `text` into `target`; false when one is not of the alphabet. */
export function decode(text: string, characters: number, target: Uint8Array): boolean {
  let bad = 0;
  for (let at = 0, byte = 0; at < characters; at += 4, byte += 3) {
    // A character over 127 is outside of the table and reads as `notInAlphabet`.
    const a = values[text.charCodeAt(at)] ?? notInAlphabet;
    const b = values[text.charCodeAt(at + 1)] ?? notInAlphabet;
    const c = values[text.charCodeAt(at + 2)] ?? notInAlphabet;
    const d = values[text.charCodeAt(at + 3)] ?? notInAlphabet;
    bad |= (a | b | c | d) & 0xc0;
    const bits = (a << 18) | (b << 12) | (c << 6) | d;
    target[byte] = bits >>> 16;
    target[byte + 1] = bits >>> 8;
    target[byte + 2] = bits;
  }
  return bad === 0;
}

/** The number of bytes must be a multiple of 3. */
export function encode(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += 3) {
    const bits = ((bytes[at] ?? 0) << 16) | ((bytes[at + 1] ?? 0) << 8) | (bytes[at + 2] ?? 0);
    text += alphabet.charAt(bits >>> 18) + alphabet.charAt((bits >>> 12) & 63);
    text += alphabet.charAt((bits >>> 6) & 63) + alphabet.charAt(bits & 63);
  }
  return text;
}
