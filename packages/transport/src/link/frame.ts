import { types } from 'node:util';
import { DefaultDeserializer, DefaultSerializer } from 'node:v8';
import { LimpetError, labelPortable, messageOf, PlainSerializer } from '@limpet/core';

/** The largest payload of a frame. It bounds the memory that a corrupt length can make a reader allocate. */
export const frameBytesMax = 16 * 1024 * 1024;

const headBytes = 4;
const emptyHead = new Uint8Array(headBytes);
const plain = new PlainSerializer({ isProxy: types.isProxy, bufferPrototype: Buffer.prototype });

/** A frame is the payload's length (4 bytes, big-endian) and the payload in the format of `v8.serialize`. Throws LIMPET_FRAME_TOO_LARGE. */
export function encodeFrame(message: unknown): Buffer {
  const payload = plain.serialize(message);
  const frame = payload === null ? serializeByV8(message) : Buffer.concat([emptyHead, payload]);
  const bytes = frame.length - headBytes;
  if (bytes > frameBytesMax) throw new LimpetError('LIMPET_FRAME_TOO_LARGE', { bytes, bytesMax: frameBytesMax });
  frame.writeUInt32BE(bytes, 0);
  return frame;
}

/** Leaves room for the length. */
function serializeByV8(message: unknown): Buffer {
  const serializer = new DefaultSerializer();
  serializer.writeRawBytes(emptyHead);
  serializer.writeHeader();
  serializer.writeValue(message);
  return labelPortable(serializer.releaseBuffer(), headBytes);
}

/** Splits a byte stream into messages. Each byte is copied at most once, so the cost is linear even for one-byte chunks. */
export class FrameReader {
  readonly #message: (message: unknown) => void;
  /** The bytes read so far of a length prefix that spans chunks. `#head` is its partial value. */
  #headRead = 0;
  #head = 0;
  /** The payload of a frame that spans chunks; null between frames. */
  #body: Buffer | null = null;
  #filled = 0;
  #stopped = false;
  #broken: LimpetError | null = null;

  constructor(message: (message: unknown) => void) {
    this.#message = message;
  }

  /** Whether the bytes so far end inside a frame. */
  get isInside(): boolean {
    return this.#headRead > 0 || this.#body !== null;
  }

  /** Delivers no further message, not even from the current chunk. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Returns null, LIMPET_FRAME_TOO_LARGE or LIMPET_FRAME_BROKEN. After an error the stream is unusable, because the start of the next frame
   * is unknown. Errors are returned, so that the caller can tell them from exceptions of the message handler.
   */
  feed(chunk: Buffer): LimpetError | null {
    let at = 0;
    while (at < chunk.length && !this.#stopped && this.#broken === null) {
      at = this.#body === null ? this.#readHead(chunk, at) : this.#readBody(this.#body, chunk, at);
    }
    return this.#broken;
  }

  #readHead(chunk: Buffer, from: number): number {
    let at = from;
    while (this.#headRead < headBytes && at < chunk.length) {
      this.#head = this.#head * 256 + (chunk[at++] ?? 0);
      this.#headRead++;
    }
    if (this.#headRead < headBytes) return at;
    const bytes = this.#head;
    this.#headRead = 0;
    this.#head = 0;
    if (bytes > frameBytesMax) {
      // Refused before anything is allocated for it.
      this.#broken = new LimpetError('LIMPET_FRAME_TOO_LARGE', { bytes, bytesMax: frameBytesMax });
      return at;
    }
    const end = at + bytes;
    if (end <= chunk.length) {
      this.#deliver(chunk, at, end);
      return end;
    }
    this.#body = Buffer.allocUnsafeSlow(bytes);
    this.#filled = 0;
    return at;
  }

  #readBody(body: Buffer, chunk: Buffer, at: number): number {
    const taken = chunk.copy(body, this.#filled, at);
    this.#filled += taken;
    if (this.#filled === body.length) {
      this.#body = null;
      this.#deliver(body, 0, body.length);
    }
    return at + taken;
  }

  #deliver(bytes: Buffer, from: number, to: number): void {
    let message: unknown;
    try {
      message = deserialize(bytes.subarray(from, to));
    } catch (error) {
      const what = messageOf(error);
      this.#broken = new LimpetError('LIMPET_FRAME_BROKEN', { what }, error);
      return;
    }
    this.#message(message);
  }
}

/** Documented as the method to override (`deserializer._readHostObject`), absent from the type declarations. */
interface HostObjectReader {
  _readHostObject(): NodeJS.ArrayBufferView;
}
const { _readHostObject: readView } = DefaultDeserializer.prototype as unknown as HostObjectReader;

/**
 * Copies every typed array and Buffer. Node's deserialiser returns views of its input, so a long-lived value of 100 bytes would keep the
 * whole read buffer (64 KiB) alive.
 */
class OwningDeserializer extends DefaultDeserializer implements HostObjectReader {
  _readHostObject(): NodeJS.ArrayBufferView {
    const view = readView.call(this);
    if (view instanceof DataView) {
      return new DataView(view.buffer.slice(view.byteOffset, view.byteOffset + view.byteLength));
    }
    // Not `view.slice()`: a Buffer's own `slice` is one more view of the same memory.
    return Uint8Array.prototype.slice.call(view);
  }
}

/** The result shares no memory with `bytes`. Throws if they contain no valid value. */
export function deserialize(bytes: Uint8Array): unknown {
  const deserializer = new OwningDeserializer(bytes);
  deserializer.readHeader();
  return deserializer.readValue();
}
