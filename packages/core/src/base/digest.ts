import { type Sip64, type SipKey, sipHash, sipKey } from './siphash.ts';

/** The bytes being hashed: written and read within one synchronous call. Longer texts get an array of their own. */
const scratch = new Uint8Array(1024);

/** The keyed hash of a text in which a character is a byte, as fields of HTTP are. */
export function hashText(key: SipKey, text: string): Sip64 {
  const bytes = text.length <= scratch.length ? scratch : new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return sipHash(key, bytes, text.length);
}

/** The hash as 16 hex digits. What is pinned is known by this alone: no table and no message holds an id that opens a session. */
export function digest(key: SipKey, text: string): string {
  const { high, low } = hashText(key, text);
  return high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0');
}

/** A key of its own for each use, so that no signature can stand for one of another kind. */
export function deriveKey(key: SipKey, use: string): SipKey {
  const bytes = new DataView(new ArrayBuffer(16));
  for (const half of [0, 1]) {
    const { low, high } = hashText(key, `${use} ${half + 1}`);
    bytes.setUint32(half * 8, low, true);
    bytes.setUint32(half * 8 + 4, high, true);
  }
  return sipKey(new Uint8Array(bytes.buffer));
}
