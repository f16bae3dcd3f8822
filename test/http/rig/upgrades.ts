import { createHash } from 'node:crypto';
import { request, responseHead } from './duties.ts';
import type { Script, UpstreamConnection } from './recording-upstream.ts';
import { type RawClient, type Rig, until } from './rig.ts';
import type { ReadRequest } from './strict-reader.ts';

/** WebSocket handshakes as bytes, and tunnels that were opened by them. */

const key = 'dGhlIHNhbXBsZSBub25jZQ==';

/** The lines of a client that asks for a WebSocket. */
export const asking = [
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  `Sec-WebSocket-Key: ${key}`,
] as const;

export const handshake = (lines: readonly string[] = [], target = '/ws'): string =>
  request(target, [...asking, ...lines]);

/** What proves that the worker has understood the key of `handshake`. */
export const proof = createHash('sha1').update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest('base64');

/** The lines of a worker that upgrades. */
export const agreeing = ['Connection: Upgrade', 'Upgrade: websocket', `Sec-WebSocket-Accept: ${proof}`] as const;

/** The head of a 101 with these lines. */
export const switching = (got: ReadRequest, lines: readonly string[] = agreeing): string =>
  responseHead(got, lines, '101 Switching Protocols');

/** The head of the 101 as the client must get it. */
export const opened = [
  'HTTP/1.1 101 Switching Protocols',
  'Connection: Upgrade',
  'Upgrade: websocket',
  `Sec-WebSocket-Accept: ${proof}`,
  '',
  '',
].join('\r\n');

/** A worker that upgrades, and sends `first` in one piece with its 101. */
export const agree =
  (first = '', lines: readonly string[] = agreeing): Script =>
  (got, connection) => {
    connection.isTunnel = true;
    connection.send(switching(got, lines) + first);
  };

/** The worker's ends of all that have become tunnels. */
export const tunnelsOf = ({ upstream }: Rig): readonly UpstreamConnection[] =>
  upstream.connections.filter(({ isTunnel }) => isTunnel);

/** One open tunnel: what a client sends arrives in `worker.rest`, what the worker sends in `client.text` behind its head. */
export interface Tunnel {
  readonly client: RawClient;
  readonly worker: UpstreamConnection;
}

/** Opens a tunnel. Neither end closes its half when the other does. */
export async function openTunnel(rig: Rig, lines: readonly string[] = []): Promise<Tunnel> {
  let worker: UpstreamConnection | null = null;
  rig.upstream.script = (got, connection) => {
    connection.isTunnel = true;
    connection.socket.allowHalfOpen = true;
    connection.send(switching(got));
    worker = connection;
  };
  const client = rig.client();
  client.socket.allowHalfOpen = true;
  client.send(handshake(lines));
  await until(() => client.text === opened);
  if (worker === null) throw new Error('a tunnel without a worker');
  return { client, worker };
}

/** Sends in small pieces, each when the one before is on its way. */
export function pour({ socket }: Pick<RawClient | UpstreamConnection, 'socket'>, text: string): { taken: number } {
  const poured = { taken: 0 };
  const next = (): void => {
    const piece = text.slice(poured.taken, poured.taken + 65_536);
    if (piece === '') return;
    socket.write(piece, 'latin1', () => {
      poured.taken += piece.length;
      next();
    });
  };
  next();
  return poured;
}

/** Gives it back when nothing more is taken, while the balancer has every opportunity to. */
export async function standstill<P extends { readonly taken: number }>(rig: Rig, poured: P): Promise<P> {
  for (let seen = -1, rounds = 0; rounds < 30; rounds = seen === poured.taken ? rounds + 1 : 0) {
    seen = poured.taken;
    await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
  }
  return poured;
}

/** Resolves when the other side has ended its half. */
export const ended = ({ socket }: Pick<RawClient | UpstreamConnection, 'socket'>): Promise<void> =>
  until(() => socket.readableEnded);
