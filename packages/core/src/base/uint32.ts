/** The 32 bits at `at`, lowest byte first, as a signed number; bytes beyond the end count as 0. */
export const wordAt = (bytes: Uint8Array, at: number): number =>
  (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24);

/** Writes the lowest 32 bits of `value` to where `wordAt` finds them. */
export function putWord(target: Uint8Array, at: number, value: number): void {
  for (let byte = 0; byte < 4; byte++) target[at + byte] = value >>> (8 * byte);
}
