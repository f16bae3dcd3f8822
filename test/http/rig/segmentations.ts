/** Cuts an input into the pieces in which it is written. */
export type Cut = (text: string) => readonly string[];

/** Writes of one input that nothing may depend on. Inputs above 600 bytes go in 600 pieces instead of single bytes. */
export const segmentations: readonly (readonly [name: string, cut: Cut])[] = [
  ['whole', (text) => [text]],
  ['byte by byte', (text) => cutEvery(text, Math.ceil(text.length / 600))],
  ['split before every CRLF', (text) => text.split(/(?=\r\n)/)],
];

function cutEvery(text: string, size: number): readonly string[] {
  return Array.from({ length: Math.ceil(text.length / size) }, (_, at) => text.slice(at * size, (at + 1) * size));
}
