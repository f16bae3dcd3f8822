import { types } from 'node:util';
import { decode, encodeChecked } from './codec.ts';
import { isObject } from './tree.ts';

/**
 * A deep copy of an attribute's value that can be written back in place, so that other requests' references to the original objects stay
 * valid.
 */
export class DeepCopy {
  readonly value: unknown;
  readonly #original: unknown;
  readonly #originals = new Map<object, object>();

  constructor(attribute: string, original: unknown) {
    this.#original = original;
    this.value = decode(encodeChecked(attribute, original));
    this.#pair(this.value, original);
  }

  /** Writes the copy back. Returns the attribute's value: the original object, or its copy if the original is frozen. */
  giveBack(): unknown {
    for (const [copy, original] of this.#originals) this.#fill(original, copy);
    return this.#originalOf(this.value);
  }

  /** Whether `giveBack` leaves the attribute with the object it had. */
  isSame(value: unknown): boolean {
    return value === this.#original;
  }

  /** Relies on the copy having its parts in the same order as the original. */
  #pair(copy: unknown, original: unknown): void {
    if (!isObject(copy) || !isObject(original) || this.#originals.has(copy)) return;
    if (Object.isExtensible(original)) this.#originals.set(copy, original);
    const parts = partsOf(original);
    partsOf(copy).forEach((part, index) => {
      this.#pair(part, parts[index]);
    });
  }

  #originalOf(value: unknown): unknown {
    return isObject(value) ? (this.#originals.get(value) ?? value) : value;
  }

  #fill(original: object, copy: object): void {
    if (types.isDate(original)) original.setTime((copy as Date).getTime());
    else if (ArrayBuffer.isView(original)) bytesOf(original).set(bytesOf(copy as ArrayBufferView));
    else if (types.isAnyArrayBuffer(original)) new Uint8Array(original).set(new Uint8Array(copy as ArrayBuffer));
    else {
      const parts = partsOf(copy).map((part) => this.#originalOf(part));
      const before = partsOf(original);
      // An unchanged object is not refilled, because another request may be iterating over it.
      if (parts.length === before.length && parts.every((part, index) => Object.is(part, before[index]))) return;
      refill(original, copy, parts);
    }
  }
}

const bytesOf = ({ buffer, byteOffset, byteLength }: ArrayBufferView): Uint8Array =>
  new Uint8Array(buffer, byteOffset, byteLength);

/** A container's keys and values, alternating. Empty for other objects. */
export function partsOf(value: object): readonly unknown[] {
  if (types.isMap(value)) return [...value].flat(1);
  if (types.isSet(value)) return [...value];
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value) || types.isBoxedPrimitive(value)) return [];
  const parts = Object.entries(value).flat(1);
  return Array.isArray(value) ? [value.length, ...parts] : parts;
}

function refill(original: object, copy: object, parts: readonly unknown[]): void {
  if (types.isSet(original)) {
    original.clear();
    for (const part of parts) original.add(part);
    return;
  }
  if (types.isMap(original)) {
    original.clear();
    for (let at = 0; at < parts.length; at += 2) original.set(parts[at], parts[at + 1]);
    return;
  }
  for (const key of Object.keys(original)) Reflect.deleteProperty(original, key);
  if (Array.isArray(original)) original.length = (copy as readonly unknown[]).length;
  for (let at = Array.isArray(original) ? 1 : 0; at < parts.length; at += 2) {
    // Defined, not assigned: a key named `__proto__` must not become the prototype.
    const shape = { value: parts[at + 1], writable: true, enumerable: true, configurable: true };
    Reflect.defineProperty(original, parts[at] as string, shape);
  }
}
