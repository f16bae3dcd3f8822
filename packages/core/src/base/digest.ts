import { type Sip64, type SipKey, sipHash, sipKey } from './siphash.ts';

/** The bytes being hashed: written and read within one synchronous call. Longer texts get an array of their own. */
const scratch = new Uint8Array(1024);

/** The keyed hash of a Latin-1 string, such as an HTTP header value. */
export function hashText(key: SipKey, text: string): Sip64 {
  const bytes = text.length <= scratch.length ? scratch : new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return sipHash(key, bytes, text.length);
}

/** The hash as 16 hex digits. Pins store only this, so that no table or message contains a usable session id. */
export function digest(key: SipKey, text: string): string {
  const { high, low } = hashText(key, text);
  return high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0');
}

/** Derives a separate key for each use, so that a signature for one use is never valid for another. */
export function deriveKey(key: SipKey, use: string): SipKey {
  const bytes = new DataView(new ArrayBuffer(16));
  for (const half of [0, 1]) {
    const { low, high } = hashText(key, `${use} ${half + 1}`);
    bytes.setUint32(half * 8, low, true);
    bytes.setUint32(half * 8 + 4, high, true);
  }
  return sipKey(new Uint8Array(bytes.buffer));
}
