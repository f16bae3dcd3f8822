import { once } from 'node:events';
import { connect, type TLSSocket } from 'node:tls';
import { until } from './rig.ts';

/** HTTP/2 by the byte (RFC 9113, 7541), for what no library would send: a frame writer, and a reader for the answers. */

export const types = {
  data: 0x0,
  headers: 0x1,
  priority: 0x2,
  reset: 0x3,
  settings: 0x4,
  ping: 0x6,
  goaway: 0x7,
  windowUpdate: 0x8,
  continuation: 0x9,
} as const;
export type FrameType = keyof typeof types;

export const flags = { none: 0, ack: 0x1, endStream: 0x1, endHeaders: 0x4 } as const;

/** Error codes by name, as far as they are looked at. */
export const codes = {
  none: 0x0,
  protocol: 0x1,
  internal: 0x2,
  flowControl: 0x3,
  streamClosed: 0x5,
  refusedStream: 0x7,
  cancel: 0x8,
  compression: 0x9,
  enhanceYourCalm: 0xb,
} as const;

export interface Frame {
  readonly type: FrameType | 'other';
  readonly flags: number;
  readonly stream: number;
  readonly payload: Buffer;
}

export function frame(type: FrameType, stream: number, payload: Buffer = Buffer.alloc(0), flag = 0): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt8(types[type], 3);
  head.writeUInt8(flag, 4);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

export const uint32 = (value: number): Buffer => {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
};

/** An integer with a prefix of so many bits (RFC 7541 §5.1). */
function integer(value: number, prefixBits: number, first: number): Buffer {
  const max = 2 ** prefixBits - 1;
  if (value < max) return Buffer.from([first | value]);
  const bytes = [first | max];
  let rest = value - max;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) | 0x80);
  return Buffer.from([...bytes, rest]);
}

const text = (value: string): Buffer => {
  const bytes = Buffer.from(value, 'latin1');
  return Buffer.concat([integer(bytes.length, 7, 0), bytes]);
};

/** Name and value of a field. */
export type Field = readonly [name: string, value: string];

/** A header block of literals without indexing: every byte as it is given. */
export const block = (fields: readonly Field[]): Buffer =>
  Buffer.concat(fields.flatMap(([name, value]) => [Buffer.from([0]), text(name), text(value)]));

export const get = (path: string, more: readonly Field[] = []): readonly Field[] => request('GET', path, more);

export const request = (method: string, path: string, more: readonly Field[] = []): readonly Field[] => [
  [':method', method],
  [':scheme', 'https'],
  [':authority', 'a'],
  [':path', path],
  ...more,
];

/** A request head in one frame. */
export const headers = (stream: number, fields: readonly Field[], flag: number = flags.endStream): Buffer =>
  frame('headers', stream, block(fields), flag | flags.endHeaders);

export const preface = Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), frame('settings', 0)]);

/** A client that sends frames as they are given and keeps what comes back. */
export class FrameClient {
  readonly socket: TLSSocket;
  readonly frames: Frame[] = [];
  isClosed = false;
  #rest = Buffer.alloc(0);

  private constructor(socket: TLSSocket) {
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    socket.on('error', () => {});
    socket.on('close', () => {
      this.isClosed = true;
    });
  }

  /** Connects and sends the preface. */
  static async open(port: number): Promise<FrameClient> {
    const socket = connect({ port, host: '127.0.0.1', ALPNProtocols: ['h2'], rejectUnauthorized: false });
    socket.setNoDelay(true);
    await once(socket, 'secureConnect');
    const client = new FrameClient(socket);
    client.send(preface, frame('settings', 0, Buffer.alloc(0), flags.ack));
    return client;
  }

  send(...frames: readonly Buffer[]): void {
    if (!this.socket.destroyed) this.socket.write(Buffer.concat(frames));
  }

  of(type: FrameType, stream?: number): readonly Frame[] {
    return this.frames.filter((one) => one.type === type && (stream === undefined || one.stream === stream));
  }

  /** How a stream ended: the code of its reset, `answered`, or `closed` with the code of a GOAWAY. */
  async end(stream: number): Promise<string> {
    const ended = (): string | null => {
      // A reset without an error may follow a whole answer to a request that is not whole.
      if (this.frames.some((one) => one.stream === stream && isLast(one))) return 'answered';
      const reset = this.of('reset', stream)[0];
      if (reset !== undefined) return `reset ${nameOf(reset.payload.readUInt32BE(0))}`;
      return this.isClosed ? `closed ${this.goaway}` : null;
    };
    await until(() => ended() !== null);
    return ended() ?? '';
  }

  /** The code of the last GOAWAY. */
  get goaway(): string {
    const last = this.of('goaway').at(-1);
    return last === undefined ? 'without a word' : nameOf(last.payload.readUInt32BE(4));
  }

  async closed(): Promise<string> {
    await until(() => this.isClosed);
    return this.goaway;
  }

  #read(chunk: Buffer): void {
    this.#rest = Buffer.concat([this.#rest, chunk]);
    while (this.#rest.length >= 9) {
      const length = this.#rest.readUIntBE(0, 3);
      if (this.#rest.length < 9 + length) return;
      const code = this.#rest.readUInt8(3);
      const type = (Object.keys(types) as FrameType[]).find((name) => types[name] === code) ?? 'other';
      const payload = Buffer.from(this.#rest.subarray(9, 9 + length));
      this.frames.push({ type, flags: this.#rest.readUInt8(4), stream: this.#rest.readUInt32BE(5), payload });
      this.#rest = this.#rest.subarray(9 + length);
    }
  }
}

const isLast = ({ type, flags: set }: Frame): boolean =>
  (type === 'headers' || type === 'data') && (set & flags.endStream) !== 0;

const nameOf = (code: number): string => Object.entries(codes).find(([, value]) => value === code)?.[0] ?? String(code);
