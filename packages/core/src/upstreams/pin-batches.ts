import type { Pin } from './pin-table.ts';

/** Pins in one message: about half a megabyte. */
export const batchPinsMax = 4_000;

/** Splits pins into batches, because a whole table would not fit into one message. */
export function* packPins(pins: readonly Pin[]): Generator<readonly Pin[]> {
  for (let at = 0; at < pins.length; at += batchPinsMax) yield pins.slice(at, at + batchPinsMax);
}
