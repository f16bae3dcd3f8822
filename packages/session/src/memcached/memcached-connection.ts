import { connect, type Socket } from 'node:net';
import type { RepositoryHost } from '@limpet/core';
import { connectMs, LivenessProbes, silentMs } from '../repository/store-health.ts';

/** The last line of a reply, and the item before it, if any. */
export interface MemcachedReply {
  readonly line: string;
  readonly value: Buffer | null;
  /** The item's CAS token, from `gets`. */
  readonly unique: string;
}

interface PendingCommand {
  readonly resolve: (reply: MemcachedReply) => void;
  readonly reject: (error: Error) => void;
}

const reconnectMs = 200;
/** The most pending commands per server. Further commands fail at once. */
const waitingMax = 20_000;
const lineEnd = '\r\n';
const itemLine = /^VALUE \S+ \d+ (\d+)(?: (\d+))?$/;

/** A connection to one memcached server, using the text protocol. Commands are pipelined, and replies arrive in order. */
export class MemcachedConnection {
  readonly #host: RepositoryHost;
  readonly #trouble: (why: string) => void;
  #socket: Socket | null = null;
  #questions: PendingCommand[] = [];
  #isClosed = false;
  #received: Buffer[] = [];
  #receivedBytes = 0;
  /** Parsing resumes when this many bytes have arrived. */
  #wantedBytes = 0;
  #item: Pick<MemcachedReply, 'value' | 'unique'> = noItem;
  readonly #calls = new LivenessProbes();

  constructor(host: RepositoryHost, trouble: (why: string) => void) {
    this.#host = host;
    this.#trouble = trouble;
    this.#connect();
  }

  /** Rejects if the connection is lost before the reply. The command may or may not have been executed then. */
  ask(command: string, data: Buffer | null = null): Promise<MemcachedReply> {
    return new Promise((resolve, reject) => {
      const socket = this.#socket;
      if (socket === null || this.#questions.length >= waitingMax) {
        reject(new Error(`${this.#host.host}:${this.#host.port} is not connected`));
        return;
      }
      this.#questions.push({ resolve, reject });
      socket.cork();
      socket.write(`${command}${lineEnd}`);
      if (data !== null) {
        socket.write(data);
        socket.write(lineEnd);
      }
      process.nextTick(() => socket.uncork());
    });
  }

  /** Resolves on any reply. */
  ping(): Promise<unknown> {
    const late = (): void => void this.#socket?.destroy(new Error('it does not answer'));
    return this.#calls.ask('', () => this.ask('version'), silentMs, late);
  }

  close(): void {
    this.#isClosed = true;
    this.#socket?.destroy();
  }

  #connect(): void {
    const socket = connect({ ...this.#host, noDelay: true, keepAlive: true }).unref();
    let why = 'the connection was closed';
    const late = (): unknown => this.#socket === socket || socket.destroy(new Error('it cannot be reached'));
    // `setImmediate` lets a connection that was made while the event loop was blocked be noticed first.
    const timeouts = setTimeout(() => setImmediate(late), connectMs).unref();
    socket.on('connect', () => {
      clearTimeout(timeouts);
      this.#socket = socket;
    });
    socket.on('data', (chunk: Buffer) => this.#onData(chunk, socket));
    socket.on('error', ({ message }) => {
      why = message;
    });
    socket.on('close', () => {
      clearTimeout(timeouts);
      this.#socket = null;
      this.#received = [];
      this.#receivedBytes = 0;
      this.#wantedBytes = 0;
      this.#item = noItem;
      const questions = this.#questions;
      this.#questions = [];
      for (const { reject } of questions) reject(new Error(why));
      if (this.#isClosed) return;
      this.#trouble(why);
      setTimeout(() => this.#isClosed || this.#connect(), reconnectMs).unref();
    });
  }

  #onData(chunk: Buffer, socket: Socket): void {
    this.#received.push(chunk);
    this.#receivedBytes += chunk.length;
    if (this.#receivedBytes < this.#wantedBytes) return;
    const bytes = this.#received.length === 1 ? chunk : Buffer.concat(this.#received);
    let at = 0;
    for (;;) {
      const end = bytes.indexOf(lineEnd, at);
      if (end === -1) break;
      const line = bytes.toString('latin1', at, end);
      const [, size, unique = ''] = itemLine.exec(line) ?? [];
      if (size === undefined) {
        at = end + lineEnd.length;
        const { value, unique } = this.#item;
        this.#item = noItem;
        const question = this.#questions.shift();
        if (question === undefined) socket.destroy(new Error('the server sent an unexpected reply'));
        question?.resolve({ line, value, unique });
        continue;
      }
      const valueAt = end + lineEnd.length;
      const valueEnd = valueAt + Number(size);
      this.#wantedBytes = valueEnd + lineEnd.length - at;
      if (bytes.length < valueEnd + lineEnd.length) break;
      this.#item = { value: bytes.subarray(valueAt, valueEnd), unique };
      at = valueEnd + lineEnd.length;
      this.#wantedBytes = 0;
    }
    this.#received = at === bytes.length ? [] : [bytes.subarray(at)];
    this.#receivedBytes = bytes.length - at;
  }
}

const noItem = { value: null, unique: '' } as const;
