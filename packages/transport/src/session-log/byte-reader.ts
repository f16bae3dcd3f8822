import { wideBit } from './byte-writer.ts';

/** Reads what ByteWriter has written. Throws a RangeError where the bytes end too soon. Nothing that it gives refers to them. */
export class ByteReader {
  readonly #buffer: Buffer;
  #at: number;

  constructor(buffer: Buffer, at = 0) {
    this.#buffer = buffer;
    this.#at = at;
  }

  byte(): number {
    return this.#buffer.readUInt8(this.#skip(1));
  }

  count(): number {
    return this.#buffer.readUInt32LE(this.#skip(4));
  }

  number(): number {
    return this.#buffer.readDoubleLE(this.#skip(8));
  }

  text(): string {
    const count = this.count();
    const length = count >= wideBit ? count - wideBit : count;
    const begin = this.#skip(length);
    return this.#buffer.toString(count >= wideBit ? 'utf16le' : 'utf8', begin, begin + length);
  }

  bytes(): Uint8Array {
    const length = this.count();
    const begin = this.#skip(length);
    // A copy: what is kept for hours must not keep the whole read.
    const copy = new Uint8Array(length);
    copy.set(this.#buffer.subarray(begin, begin + length));
    return copy;
  }

  /** As many values as the count says that stands before them. */
  list<Value>(read: () => Value): Value[] {
    const values: Value[] = [];
    for (let left = this.count(); left > 0; left -= 1) values.push(read());
    return values;
  }

  #skip(bytes: number): number {
    const at = this.#at;
    if (at + bytes > this.#buffer.length) throw new RangeError(`the record ends at byte ${this.#buffer.length}`);
    this.#at = at + bytes;
    return at;
  }
}
