import { isChunked } from './fields.ts';

/** How the body of a response ends. */
export type ResponseFraming =
  | { readonly kind: 'none' }
  | { readonly kind: 'length'; readonly bytes: number }
  | { readonly kind: 'chunked' }
  | { readonly kind: 'until-close' }
  /** Two readers could end it at different bytes. `why`: for the log. */
  | { readonly kind: 'fault'; readonly why: string };

const none: ResponseFraming = { kind: 'none' };
const chunked: ResponseFraming = { kind: 'chunked' };
const untilClose: ResponseFraming = { kind: 'until-close' };

/** HEAD, 1xx, 204 and 304: the response ends with its head, whatever its fields say. */
export const isBodiless = (method: string, status: number): boolean =>
  method === 'HEAD' || status < 200 || status === 204 || status === 304;

/**
 * RFC 9112 §6.3: chunked encoding overrides a length, and equal lengths count as one. `lengths` and `codings`: the values of all
 * Content-Length and Transfer-Encoding lines.
 */
export function frameResponse(
  method: string,
  status: number,
  lengths: readonly string[],
  codings: readonly string[],
): ResponseFraming {
  if (isBodiless(method, status)) return none;
  if (codings.length > 0) {
    // Another coding would have to be undone here: the client has not asked for it.
    const isPlain = codings.length === 1 && isChunked(codings[0] ?? '');
    return isPlain ? chunked : { kind: 'fault', why: 'its Transfer-Encoding is not the one word chunked' };
  }
  if (lengths.length === 0) return untilClose;
  const bytes = commonLength(lengths);
  return bytes === null ? { kind: 'fault', why: 'its Content-Length' } : { kind: 'length', bytes };
}

/** The length that all lines, and all members of their lists, name; null: they differ, or one is no length. */
export function commonLength(lengths: readonly string[]): number | null {
  const values = lengths.flatMap((line) => line.replaceAll(', ', ',').split(','));
  const [first = ''] = values;
  return /^[0-9]{1,15}$/.test(first) && values.every((value) => value === first) ? Number(first) : null;
}
