const noBytes = Buffer.alloc(0);
/** Up to this length a loop is faster than a call into Node. */
export const loopBytesMax = 48;

/** The bytes of one read. They may be in a buffer that the next read overwrites, until `detach` is called. */
export class ByteSource {
  bytes: Buffer;
  #isNeeded = true;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  /** The bytes have been forwarded, so `detach` need not copy them. */
  release(): void {
    this.#isNeeded = false;
  }

  /** Copies the first `length` bytes, or drops them if they are released. No range can then show the bytes of a later read. */
  detach(length: number): void {
    this.bytes = this.#isNeeded ? copyOf(this.bytes, 0, length) : noBytes;
  }
}

/** A part of received bytes. It becomes a string only on demand. */
export class ByteRange {
  readonly source: ByteSource;
  readonly from: number;
  readonly to: number;
  #text: string | null = null;

  constructor(source: ByteSource, from: number, to: number) {
    this.source = source;
    this.from = from;
    this.to = to;
  }

  /** `text`: one character for each byte, here and below. */
  static of(text: string): ByteRange {
    return new ByteRange(new ByteSource(Buffer.from(text, 'latin1')), 0, text.length);
  }

  get length(): number {
    return this.to - this.from;
  }

  get text(): string {
    this.#text ??= this.source.bytes.toString('latin1', this.from, this.to);
    return this.#text;
  }

  /** A copy. */
  toBuffer(): Buffer {
    return copyOf(this.source.bytes, this.from, this.to);
  }

  startsWith(text: string): boolean {
    return text.length <= this.length && spells(this.source.bytes, this.from, text);
  }

  includes(text: string): boolean {
    const { bytes } = this.source;
    const first = text.charCodeAt(0);
    for (let at = this.from; at + text.length <= this.to; at++)
      if (bytes[at] === first && spells(bytes, at, text)) return true;
    return false;
  }

  equals(other: ByteRange): boolean {
    return this.length === other.length && this.isAt(other.source.bytes, other.from);
  }

  /** Whether the same bytes stand at this position, which must be followed by enough bytes. */
  isAt(others: Buffer, at: number): boolean {
    const { from, to, length } = this;
    const { bytes } = this.source;
    if (length > loopBytesMax) return bytes.compare(others, at, at + length, from, to) === 0;
    for (let index = 0; index < length; index++) if (bytes[from + index] !== others[at + index]) return false;
    return true;
  }

  /** Takes over the string of an earlier range, if that has the same bytes. */
  reuseText(earlier: ByteRange | undefined): this {
    if (earlier !== undefined && this.equals(earlier)) this.#text = earlier.#text;
    return this;
  }
}

/** Whether the bytes from `from` on begin with the text, or with its first `length` characters. */
export function spells(bytes: Buffer, from: number, text: string, length = text.length): boolean {
  for (let at = 0; at < length; at++) if (bytes[from + at] !== text.charCodeAt(at)) return false;
  return true;
}

const copyOf = (bytes: Buffer, from: number, to: number): Buffer => Buffer.from(bytes.subarray(from, to));
