import { randomBytes } from 'node:crypto';
import type { RequestId } from '@limpet/core';

const idDigits = 32;
/** One call to the random source costs about as much as slicing a hundred ids. */
const idsPerDraw = 256;

let digits = '';
let used = 0;

/** A new request id: 128 random bits in hex. */
export function newRequestId(): RequestId {
  if (used === digits.length) {
    digits = randomBytes((idsPerDraw * idDigits) / 2).toString('hex');
    used = 0;
  }
  used += idDigits;
  return digits.slice(used - idDigits, used) as RequestId;
}
