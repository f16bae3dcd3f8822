import type { Encoded } from '../protocol/messages.ts';

/**
 * The attribute with the idle limit of one session, where the app has given it one of its own: whole milliseconds as digits, or nothing. As an
 * attribute it is in every log, repository and sealed cookie. Apps do not see it.
 */
export const idleTimeoutAttribute = '$life';

const zero = 0x30;
const isDigit = (byte: number | undefined): boolean => byte !== undefined && byte >= zero && byte <= zero + 9;

/** Null: the limit of the cluster holds. The digits are the end of a string as V8 writes it. */
export function readIdleTimeout(encoded: Encoded | undefined): number | null {
  if (encoded === undefined) return null;
  let at = encoded.length;
  while (isDigit(encoded[at - 1])) at -= 1;
  let lifeMs: number | null = null;
  for (; at < encoded.length; at++) lifeMs = (lifeMs ?? 0) * 10 + (encoded[at] ?? zero) - zero;
  return lifeMs;
}
