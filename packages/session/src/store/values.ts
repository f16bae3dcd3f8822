import type { Encoded } from '@limpet/core';
import { decode, decodePrimitive, encode, isSameEncoding, notPrimitive } from '../codec/codec.ts';
import { asCopyable, asJson } from '../codec/storable.ts';

/** An attribute as a caller has read or written it last. */
export interface Cell {
  /** Changes when `value` is an object that was changed in place and saved. */
  bytes: Encoded;
  readonly value: unknown;
  /** The JSON of an object, where the store keeps JSON. */
  readonly text?: string;
  /** `bytes` hold only the JSON of a class instance or a function in `value`. */
  readonly isConverted?: boolean;
}

/** How a store keeps the app's values. */
export interface ValueFormat {
  cellOf(bytes: Encoded): Cell;
  show(cell: Cell): unknown;
  showDate(date: Date): unknown;
  /** Returns `known` if the value equals it, and undefined if the format leaves the value out. Throws LIMPET_NOT_COPYABLE. */
  store(name: string, value: unknown, known: Cell | undefined): Cell | undefined;
}

const decoded = Symbol('limpet.decoded');

/**
 * Remembers the result on the bytes. Every request reads all attributes, and V8 takes microseconds to set up a deserializer. A WeakMap would
 * keep outdated results until the next full collection.
 */
export function decodeOnce<Result>(bytes: Encoded & { [decoded]?: Result }, read: (bytes: Encoded) => Result): Result {
  bytes[decoded] ??= read(bytes);
  return bytes[decoded];
}

const jsonCell = (bytes: Encoded, value: unknown): Cell =>
  typeof value === 'object' && value !== null ? { bytes, value: null, text: JSON.stringify(value) } : { bytes, value };

const decodeJson = (bytes: Encoded): Cell => jsonCell(bytes, decode(bytes));

function hasText(value: unknown, text: string): boolean {
  try {
    return JSON.stringify(value) === text;
  } catch {
    // `asJson` names the cause.
    return false;
  }
}

/** Each reader gets what `JSON.parse` makes of the value's JSON. */
export const jsonValues: ValueFormat = {
  cellOf(bytes) {
    const value = decodePrimitive(bytes);
    return value === notPrimitive ? decodeOnce(bytes, decodeJson) : { bytes, value };
  },
  show: ({ value, text }) => (text === undefined ? value : JSON.parse(text)),
  showDate: (date) => date.toJSON(),
  store(name, value, known) {
    if (known !== undefined && (known.text === undefined ? known.value === value : hasText(value, known.text)))
      return known;
    const json = asJson(name, value);
    if (json === undefined) return undefined;
    const cell = jsonCell(encode(name, json), json);
    return known !== undefined && known.value === cell.value && known.text === cell.text ? known : cell;
  },
};

/** Values keep their types, such as Date and Map. */
export const typedValues: ValueFormat = {
  cellOf: (bytes) => ({ bytes, value: decode(bytes) }),
  show: ({ value }) => value,
  showDate: (date) => new Date(date),
  store(name, value, known) {
    const copyable = asCopyable(name, value);
    if (copyable === undefined && value !== undefined) return undefined;
    const bytes = encode(name, copyable);
    if (known !== undefined && isSameEncoding(bytes, known.bytes)) return known;
    return { bytes, value, isConverted: !Object.is(copyable, value) };
  },
};
