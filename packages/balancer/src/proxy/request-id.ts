import { randomBytes } from 'node:crypto';
import { ByteRange, ByteSource } from '../connection/bytes.ts';

const idDigits = 32;
/** One call to the random source costs about as much as a hundred ids. */
const idsPerDraw = 256;

let digits = new ByteSource(Buffer.alloc(0));
let used = 0;

/** A new request id: 128 random bits in hex. */
export function newRequestId(): ByteRange {
  if (used === digits.bytes.length) {
    digits = new ByteSource(Buffer.from(randomBytes((idsPerDraw * idDigits) / 2).toString('hex'), 'latin1'));
    used = 0;
  }
  used += idDigits;
  return new ByteRange(digits, used - idDigits, used);
}
