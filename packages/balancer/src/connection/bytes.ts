import { readSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { lender, lentBytes } from './lent-buffers.ts';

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

  /** The bytes themselves, which the next read overwrites. A source that has no other bytes is released. */
  borrow(): Buffer {
    const { source } = this;
    if (this.length === source.bytes.length) source.release();
    return source.bytes.subarray(this.from, this.to);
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

/** A piece of a response's body. A large one, or a body that arrives whole with its head, is a range of its read, and is copied only to be forwarded. */
export type BodyChunk = Buffer | ByteRange;

export const bufferOf = (chunk: BodyChunk): Buffer => (chunk instanceof ByteRange ? chunk.toBuffer() : chunk);

const blockBytes = 64 * 1024;
/** Up to this length a loop is faster than a call into Node. */
const loopCharactersMax = 24;

/** Larger bodies are written by themselves: they are not worth the copy. */
export const joinedBytesMax = 64 * 1024;

/** For constant parts of messages, which are copied faster than they are encoded. */
export const encode = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text, 'latin1'));

/** Assembles one message at a time, so that it takes one write. Its memory is used again unless the socket still needs it. */
export class MessageBuffer {
  #block = Buffer.allocUnsafeSlow(blockBytes);
  /** The bytes before this position may belong to writes that are not complete. */
  #from = 0;
  #at = 0;

  /** Drops what an exception has left of the last message. */
  begin(): this {
    this.#at = this.#from;
    return this;
  }

  get length(): number {
    return this.#at - this.#from;
  }

  bytes(bytes: Uint8Array): this {
    const at = this.#extend(bytes.length);
    this.#block.set(bytes, at);
    return this;
  }

  slice(bytes: Buffer, from: number, to: number): this {
    // The gap would be sent with the bytes of an earlier message.
    if (to > bytes.length) throw new RangeError('a slice ends after its bytes');
    const at = this.#extend(to - from);
    const block = this.#block;
    if (to - from > loopBytesMax) bytes.copy(block, at, from, to);
    else for (let index = 0; index < to - from; index++) block[at + index] = bytes[from + index] ?? 0;
    return this;
  }

  range({ source, from, to }: ByteRange): this {
    return this.slice(source.bytes, from, to);
  }

  /** One byte for each character. */
  text(text: string): this {
    const at = this.#extend(text.length);
    const block = this.#block;
    if (text.length > loopCharactersMax) block.write(text, at, 'latin1');
    else for (let index = 0; index < text.length; index++) block[at + index] = text.charCodeAt(index);
    return this;
  }

  /** A whole number that is not negative. */
  number(value: number, radix: 10 | 16 = 10): this {
    let digits = 1;
    for (let rest = value; rest >= radix; rest = Math.floor(rest / radix)) digits += 1;
    const at = this.#extend(digits);
    for (let rest = value; digits > 0; rest = Math.floor(rest / radix)) {
      const digit = rest % radix;
      this.#block[at + --digits] = digit < 10 ? 0x30 + digit : 0x57 + digit;
    }
    return this;
  }

  /** Ends the message. Returns what `socket.write` returns. */
  writeTo(socket: Writable, written?: () => void): boolean {
    const hasRoom = socket.write(this.#block.subarray(this.#from, this.#at), written);
    if (socket.writableLength > 0) this.#from = this.#at;
    return hasRoom;
  }

  /** Makes the message longer by this many bytes, and returns their position. */
  #extend(bytes: number): number {
    if (this.#at + bytes > this.#block.length) this.#move(this.length + bytes);
    this.#at += bytes;
    return this.#at - bytes;
  }

  #move(needed: number): void {
    const block = Buffer.allocUnsafeSlow(Math.max(blockBytes, 2 * needed));
    this.#at = this.#block.copy(block, 0, this.#from, this.#at);
    this.#from = 0;
    this.#block = block;
  }
}

/** One for the process: a message is assembled and written without a pause. */
export const messageBuffer = new MessageBuffer();

/** Node does not document it. Negative where it has none, as on Windows. */
function descriptorOf(socket: Socket): number {
  const fd = (socket as { _handle?: { readonly fd?: unknown } | null })._handle?.fd;
  return typeof fd === 'number' ? fd : -1;
}

/** Call at the end of a socket's input. libuv reports a reset that arrives together with the last bytes as an ordinary end. */
export function hasUnreadReset(socket: Socket): boolean {
  try {
    readSync(descriptorOf(socket), Buffer.alloc(1));
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ECONNRESET';
  }
}

/** Writes to a socket, and tells when the kernel has everything. */
export class SocketWriter {
  readonly socket: Socket;
  /** A plain write usually completes at once, and a callback would cost a tick. A TLS write completes later, so it gets one. */
  readonly #isTls: boolean;
  /** Writes with a callback that have not completed. */
  #writes = 0;
  #listener: (() => void) | null = null;

  /** `socket`: connected. */
  constructor(socket: Socket) {
    this.socket = socket;
    this.#isTls = socket instanceof TLSSocket;
  }

  /** False: wait for the socket's 'drain', here and below. */
  write(bytes: Buffer): boolean {
    return this.socket.write(bytes, this.#callback());
  }

  /** For bytes that their owner will overwrite. */
  writeCopy(bytes: Buffer): boolean {
    this.#writes += Math.ceil(bytes.length / lentBytes);
    return lender.write(this.socket, bytes, this.#written);
  }

  send(message: MessageBuffer): boolean {
    return message.writeTo(this.socket, this.#callback());
  }

  /** Calls the listener once, when the kernel has all that was written or the socket has failed. It replaces one that still waits. */
  whenSent(listener: () => void): void {
    if (this.socket.writableLength === 0 || this.socket.destroyed) {
      this.#listener = null;
      listener();
      return;
    }
    this.#listener = listener;
    if (this.#isTls && this.#writes > 0) return;
    this.#writes += 1;
    this.socket.write('', this.#written);
  }

  #callback(): (() => void) | undefined {
    if (!this.#isTls) return undefined;
    this.#writes += 1;
    return this.#written;
  }

  readonly #written = (): void => {
    this.#writes -= 1;
    const listener = this.#listener;
    if (this.#writes > 0 || listener === null) return;
    this.#listener = null;
    listener();
  };
}

type DataListener = (chunk: Buffer) => void;

const { push } = Socket.prototype;

/**
 * Like `socket.on('data', listener)` for a socket's only reader. While the socket flows and has nothing buffered, chunks skip the stream,
 * which would schedule a tick for each. Node offers its `onread` option only for outgoing connections.
 */
export function readDirectly(socket: Socket, listener: DataListener): void {
  socket.on('data', listener);
  socket.push = (chunk: Buffer | null) => {
    if (chunk === null || socket.readableFlowing !== true || socket.readableLength > 0) return push.call(socket, chunk);
    listener(chunk);
    return true;
  };
}

export function stopReadingDirectly(socket: Socket, listener: DataListener): void {
  socket.off('data', listener);
  socket.push = push;
}
