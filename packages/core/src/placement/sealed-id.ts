import type { SessionId } from '../base/ids.ts';
import type { SipKey } from '../base/siphash.ts';
import { decode, encode, parseSessionId } from './session-id.ts';

/** The part of a sealed cookie that is not encrypted: format (1 byte), nonce (12), session id (30). */
export const sealedHead = { format: 2, nonceAt: 1, idAt: 13, bodyAt: 43 } as const;

/** The whole groups of base64url that contain the head. */
const headCharacters = 4 * Math.ceil(sealedHead.bodyAt / 3);

/** The session id in the value of a sealed cookie, if one of the keys has signed it. That does not prove the rest of the value. */
export function parseSealedId(text: string, macKeys: readonly SipKey[]): SessionId | null {
  const bytes = new Uint8Array((3 * headCharacters) / 4);
  if (!decode(text, headCharacters, bytes) || bytes[0] !== sealedHead.format) return null;
  return parseSessionId(encode(bytes.subarray(sealedHead.idAt, sealedHead.bodyAt)), macKeys);
}
