import type { Encoded } from '@limpet/core';
import { assertCopyable, canonicalize, encodeChecked, encodeTree, isSameEncoding } from '../codec/codec.ts';
import { readAttribute, replaceOriginal } from '../codec/originals.ts';
import { isSameValue } from '../codec/same-value.ts';
import { isTree, TreeSnapshot } from '../codec/tree.ts';

/** Shows cheaply that a value has not changed: its snapshot if it is a tree, or else its encoding before `canonicalize`. */
type Baseline = TreeSnapshot | Encoded;

/** The decoded value of one attribute. The app may change an object in place, so the slot has to find out whether it has changed. */
export class AttributeSlot {
  value: unknown;
  /** False if deleted and the deletion is not committed yet. */
  isPresent = true;
  /** Assigned or deleted since the last commit. */
  isDirty: boolean;
  /** The bytes that `value` was decoded from or last committed as. Undefined for a new attribute. */
  committed: Encoded | undefined;
  /** The baseline of the committed value. */
  #baseline: Baseline | undefined;
  /** The baseline of the value that `encodeChange` has seen last. It replaces the other only after the commit, which may fail. */
  #nextBaseline: Baseline | undefined;

  /** Without `committed`, the attribute is new. */
  constructor(value: unknown, committed?: Encoded, baseline?: Baseline) {
    this.value = value;
    this.isDirty = committed === undefined;
    this.committed = committed;
    this.#baseline = baseline;
  }

  static decode(committed: Encoded): AttributeSlot {
    const { value, snapshot } = readAttribute(committed);
    return new AttributeSlot(value, committed, snapshot ?? committed);
  }

  copy(): AttributeSlot {
    const copy = new AttributeSlot(this.value, this.committed, this.#baseline);
    copy.isPresent = this.isPresent;
    copy.isDirty = this.isDirty;
    copy.#nextBaseline = this.#nextBaseline;
    return copy;
  }

  assign(value: unknown, isPresent: boolean): void {
    this.value = value;
    this.isPresent = isPresent;
    this.isDirty = true;
  }

  /** The canonical bytes of the value, or null if it equals the committed one. Throws LIMPET_NOT_COPYABLE. */
  encodeChange(name: string): Encoded | null {
    const found = encodeUnlessSame(name, this.value, this.#baseline);
    this.#nextBaseline = found?.baseline ?? this.#baseline;
    if (found !== null && (this.committed === undefined || !isSameValue(found.bytes, this.committed)))
      return found.bytes;
    this.#baseline = this.#nextBaseline;
    this.isDirty = false;
    return null;
  }

  markCommitted(bytes: Encoded): void {
    if (this.committed !== bytes)
      replaceOriginal(this.committed, this.#nextBaseline instanceof TreeSnapshot ? bytes : null);
    this.committed = bytes;
    this.#baseline = this.#nextBaseline ?? bytes;
    this.isDirty = false;
  }

  /** Keeps the value as a change, although another value was committed from outside. */
  rebase(committed: Encoded | undefined): void {
    this.committed = committed;
    this.#baseline = undefined;
    this.isDirty = true;
  }

  /** Throws LIMPET_NOT_COPYABLE. */
  assertCopyable(name: string): void {
    const isProven = this.#baseline instanceof TreeSnapshot && this.#baseline.provesCopyable(this.value);
    if (!isProven) assertCopyable(name, this.value);
  }
}

/** Null if the value matches the baseline. Otherwise its canonical bytes, and its own baseline. */
function encodeUnlessSame(
  name: string,
  value: unknown,
  baseline: Baseline | undefined,
): { readonly bytes: Encoded; readonly baseline: Baseline } | null {
  let encoded: Encoded | undefined;
  if (baseline instanceof TreeSnapshot) {
    if (baseline.matches(value)) return null;
  } else if (baseline !== undefined) {
    encoded = encodeChecked(name, value);
    if (isSameEncoding(encoded, baseline)) return null;
  }
  if (isTree(value)) return { bytes: encodeTree(name, value), baseline: TreeSnapshot.of(value) };
  encoded ??= encodeChecked(name, value);
  assertCopyable(name, value);
  return { bytes: canonicalize(encoded), baseline: encoded };
}
