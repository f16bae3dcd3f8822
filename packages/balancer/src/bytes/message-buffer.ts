import { writeSync } from 'node:fs';
import type { Writable } from 'node:stream';
import { type ByteRange, loopBytesMax } from './byte-range.ts';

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

  /** Gives a socket's descriptor as much of the message as the kernel takes at once. False: the rest is left for `writeTo`. */
  tryWrite(fd: number): boolean {
    try {
      const written = writeSync(fd, this.#block, this.#from, this.length);
      if (written === this.length) return true;
      this.#from += written;
    } catch {
      // The socket's stream waits if the kernel's buffer is full, and reports any other error when it meets it, too.
    }
    return false;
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
