import { connect, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import type { Rng } from '../../sim/machine/rng.ts';
import { spanOf } from '../../support/wait-until.ts';
import { drawProxyHeader } from './proxy-header.ts';

/** A port that is attacked, and what its connections begin with. */
export interface Endpoint {
  readonly port: number;
  readonly isSecure: boolean;
  readonly hasHttp2: boolean;
  /** Connections begin with a header of the PROXY protocol. */
  readonly isBehindProxies: boolean;
}

/** One thing that is done to a port over one connection. Whatever is left of the connection is closed behind it. */
export type Attack = (line: Line, rng: Rng) => Promise<void>;
export type Attacks = { readonly [name: string]: Attack };

/** How long a step waits for the other side, in milliseconds: what it does in this time is what is attacked. */
const timeoutMs = 400;

/** A connection of the attacker. */
export class Line {
  readonly endpoint: Endpoint;
  readonly raw: Socket;
  /** What requests are spoken on: TLS, once there is any. */
  socket: Socket;
  /** The beginning of what has come back on it. */
  text = '';
  readonly closed: Promise<void>;

  constructor(endpoint: Endpoint) {
    this.endpoint = endpoint;
    this.raw = connect({ port: endpoint.port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true });
    this.raw.on('error', () => {});
    this.closed = new Promise((resolve) => this.raw.once('close', () => resolve()));
    this.socket = this.raw;
    this.#listen(this.raw);
  }

  /** Resolves when it is connected, or will never be. */
  async connected(): Promise<void> {
    if (this.raw.connecting) await Promise.race([this.event(this.raw, 'connect'), this.closed]);
  }

  /** Says whose connection it is, where that is asked for. */
  async begin(rng: Rng): Promise<void> {
    await this.connected();
    if (this.endpoint.isBehindProxies) this.sendRaw(drawProxyHeader(rng));
  }

  /** To where requests are spoken, over TLS where that is spoken. */
  async open(rng: Rng, options: ConnectionOptions = {}): Promise<void> {
    await this.begin(rng);
    if (this.endpoint.isSecure) await this.shake({ socket: this.raw, ...options });
  }

  /** A handshake, as far as the other side goes along. */
  async shake(options: ConnectionOptions): Promise<void> {
    const secure = connectTls({ rejectUnauthorized: false, ALPNProtocols: ['http/1.1'], ...options });
    secure.on('error', () => {});
    this.socket = secure;
    this.#listen(secure);
    await Promise.race([this.event(secure, 'secureConnect'), this.event(secure, 'close'), this.timeout()]);
  }

  send(bytes: string | Buffer): void {
    if (this.socket.writable) this.socket.write(typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : bytes);
  }

  /** Past TLS, if there is any. */
  sendRaw(bytes: Buffer): void {
    if (this.raw.writable) this.raw.write(bytes);
  }

  /**
   * Closes it by a reset, unless an end of ours is still on its way, as to a busy server that does not read. Node cannot reset it
   * then, and would neither close it nor tell of its end, ever.
   */
  reset(): void {
    const isEnding = [this.raw, this.socket].some((socket) => socket.writableEnded && !socket.writableFinished);
    if (isEnding) this.raw.destroy();
    else this.raw.resetAndDestroy();
  }

  /** Waits for the first bytes, if they come soon. */
  async answered(): Promise<void> {
    if (this.text === '') await Promise.race([this.event(this.socket, 'data'), this.closed, this.timeout()]);
  }

  /** Waits for the other side to close, for a while. */
  async ended(): Promise<void> {
    await Promise.race([this.closed, this.event(this.socket, 'end'), this.timeout()]);
  }

  timeout(): Promise<void> {
    return spanOf(timeoutMs);
  }

  event(socket: Socket, name: string): Promise<void> {
    return new Promise((resolve) => socket.once(name, () => resolve()));
  }

  #listen(socket: Socket): void {
    socket.on('data', (chunk: Buffer) => {
      if (this.text.length < 1_024) this.text += chunk.toString('latin1').slice(0, 1_024);
    });
  }
}

/** Nothing, a turn of the loop, or some milliseconds: so that what follows meets the balancer at any point of its work. */
export async function moment(rng: Rng): Promise<void> {
  const draw = rng.next();
  if (draw < 0.3) return;
  if (draw < 0.6) await new Promise((resolve) => setImmediate(resolve));
  else await spanOf(rng.int(25));
}

export function randomBytes(rng: Rng, max: number): Buffer {
  const bytes = Buffer.alloc(1 + rng.int(max));
  rng.bytes(bytes);
  return bytes;
}

/** The ways in which a connection is left. */
const ways = ['end', 'half', 'reset', 'reset', 'destroy', 'garbage', 'stay'] as const;

/** Leaves the connection in one of the ways there are, at a moment that nobody knows. */
export async function leave(line: Line, rng: Rng): Promise<void> {
  await moment(rng);
  const way = rng.pick(ways);
  if (way === 'reset') line.reset();
  else if (way === 'destroy') line.raw.destroy();
  else {
    if (way === 'end') line.socket.end();
    // Of TLS, too, the connection's half: without the alert that should go before.
    if (way === 'half') line.raw.end();
    if (way === 'garbage') line.sendRaw(randomBytes(rng, 2_048));
    await line.ended();
    if (rng.chance(0.5)) line.reset();
  }
}
