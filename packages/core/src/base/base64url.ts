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
