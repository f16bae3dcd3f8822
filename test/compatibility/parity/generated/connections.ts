import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type ClientHttp2Stream, connect as connectHttp2, constants } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { WebSocket } from 'ws';
import { waitUntil } from '../../../support/wait-until.ts';
import type { Protocol, WayToLeave } from './plan.ts';

const fixture = (name: string): string => fileURLToPath(new URL(`../../../fixtures/tls/${name}`, import.meta.url));
export const siteFiles = { cert: fixture('localhost.cert.pem'), key: fixture('localhost.key.pem') };
const ca = readFileSync(siteFiles.cert);

export interface Outgoing {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  /** The body, or its first part if `isOpen`. Without a Content-Length, an open body is sent in chunks. */
  readonly body: Buffer;
  readonly isOpen: boolean;
}

/** A response, as far as it has arrived. */
export class Incoming {
  status = 0;
  headers: readonly (readonly [name: string, value: string])[] = [];
  body = '';
  /** `declined`: an earlier response has announced the end of the connection, so the client may send this request again. */
  state: 'open' | 'whole' | 'cut' | 'declined' = 'open';
}

/** A client's connection, in any protocol. */
export interface ClientConnection {
  send(request: Outgoing): Incoming;
  /** Ends the open body of the last request. */
  finish(rest: Buffer): void;
  /** Resolves when the kernel has all requests. */
  flushed(): Promise<unknown>;
  halfClose(): void;
  leave(way: WayToLeave): void;
}

export async function openConnection(port: number, protocol: Protocol): Promise<ClientConnection> {
  const tcp = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true }).on('error', () => {});
  await once(tcp, 'connect');
  if (protocol === 'HTTP/1.1') return speakHttp1(tcp, tcp);
  const ALPNProtocols = [protocol === 'HTTP/2' ? 'h2' : 'http/1.1'];
  const secure = connectTls({ socket: tcp, servername: 'localhost', ca, ALPNProtocols }).on('error', () => {});
  await once(secure, 'secureConnect');
  return protocol === 'HTTP/2' ? speakHttp2(secure, tcp) : speakHttp1(secure, tcp);
}

/** Opens a WebSocket, and closes it at its first message, which counts as the body. */
export function chat(port: number, protocol: Protocol, id: string, headers: Outgoing['headers']): Incoming {
  const incoming = new Incoming();
  const url = `${protocol === 'TLS' ? 'wss' : 'ws'}://127.0.0.1:${port}/chat?id=${id}`;
  const socket = new WebSocket(url, { headers, rejectUnauthorized: false }).on('error', () => {});
  socket.on('open', () => socket.send(`hello from ${id}`));
  socket.on('message', (text) => {
    [incoming.status, incoming.body] = [101, String(text)];
    socket.close(1000);
  });
  socket.on('close', (code) => {
    incoming.state = code === 1000 ? 'whole' : 'cut';
  });
  return incoming;
}

function hangUp(socket: Socket, tcp: Socket, way: WayToLeave): void {
  if (way === 'reset' && !tcp.destroyed) tcp.resetAndDestroy();
  socket.destroy();
}

const chunkOf = (bytes: Buffer): string => `${bytes.length.toString(16)}\r\n${bytes.toString('latin1')}\r\n`;

/** Node's own client can neither pipeline nor half-close. */
function speakHttp1(socket: Socket, tcp: Socket): ClientConnection {
  const awaited: Incoming[] = [];
  let unread = '';
  let isChunked = false;
  let written: Promise<unknown> = Promise.resolve();
  const write = (text: string): void => {
    written = new Promise((resolve) => socket.write(text, 'latin1', resolve));
  };
  socket.setEncoding('latin1').on('data', (text: string) => {
    unread += text;
    while (awaited[0] !== undefined) {
      unread = readResponse(awaited[0], unread);
      if (awaited[0].state === 'open') return;
      const isLast = awaited.shift()?.headers.some(([name, value]) => name === 'connection' && value === 'close');
      if (isLast) for (const incoming of awaited.splice(0)) incoming.state = 'declined';
    }
  });
  socket.on('end', () => socket.destroy());
  socket.on('close', () => {
    for (const incoming of awaited) incoming.state = 'cut';
  });
  return {
    send({ method, path, headers, body, isOpen }) {
      const incoming = new Incoming();
      if (socket.destroyed) incoming.state = 'cut';
      awaited.push(incoming);
      isChunked = isOpen && headers['content-length'] === undefined;
      const all = { host: 'localhost', ...headers, ...(isChunked && { 'transfer-encoding': 'chunked' }) };
      const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
      write(
        `${method} ${path} HTTP/1.1\r\n${lines.join('')}\r\n${isChunked ? chunkOf(body) : body.toString('latin1')}`,
      );
      return incoming;
    },
    finish: (rest) => write(isChunked ? `${chunkOf(rest)}0\r\n\r\n` : rest.toString('latin1')),
    flushed: () => written,
    halfClose: () => void socket.end(),
    leave: (way) => hangUp(socket, tcp, way),
  };
}

/** Adds what `text` has of the response to it, and returns the rest. */
function readResponse(incoming: Incoming, text: string): string {
  let rest = text;
  if (incoming.status === 0) {
    const end = rest.indexOf('\r\n\r\n');
    if (end < 0) return rest;
    const [first = '', ...lines] = rest.slice(0, end).split('\r\n');
    incoming.status = Number(first.split(' ')[1]);
    incoming.headers = lines.map((line) => [line.replace(/:.*/, '').toLowerCase(), line.replace(/^.*?: */, '')]);
    rest = rest.slice(end + 4);
  }
  const length = Number(incoming.headers.find(([name]) => name === 'content-length')?.[1]);
  if (length >= 0) {
    if (rest.length < length) return rest;
    incoming.body = rest.slice(0, length);
    incoming.state = 'whole';
    return rest.slice(length);
  }
  while (incoming.state === 'open') {
    const [start, size] = [rest.indexOf('\r\n') + 2, Number.parseInt(rest, 16)];
    if (start < 2 || rest.length < start + size + 2) break;
    incoming.body += rest.slice(start, start + size);
    rest = rest.slice(start + size + 2);
    if (size === 0) incoming.state = 'whole';
  }
  return rest;
}

function speakHttp2(socket: Socket, tcp: Socket): ClientConnection {
  const session = connectHttp2('https://localhost', { createConnection: () => socket }).on('error', () => {});
  const streams: ClientHttp2Stream[] = [];
  // `close` of a stream would end its body first.
  const cancel = new AbortController();
  return {
    send({ method, path, headers, body, isOpen }) {
      const incoming = new Incoming();
      const endStream = !isOpen && body.length === 0;
      const stream = session.request(
        { ':method': method, ':path': path, ...headers },
        { endStream, signal: cancel.signal },
      );
      streams.push(stream);
      stream.on('response', (head) => {
        incoming.status = head[':status'] ?? 0;
        incoming.headers = Object.entries(head).flatMap(([name, values]) =>
          [values].flat().map((one) => [name, String(one)] as const),
        );
      });
      stream.setEncoding('latin1').on('data', (text: string) => {
        incoming.body += text;
      });
      stream
        .on('error', () => {})
        .on('close', () => {
          incoming.state = stream.rstCode === constants.NGHTTP2_NO_ERROR && incoming.status > 0 ? 'whole' : 'cut';
        });
      if (isOpen) stream.write(body);
      else if (!endStream) stream.end(body);
      return incoming;
    },
    finish: (rest) => void streams.at(-1)?.end(rest),
    async flushed() {
      const last = streams.at(-1);
      await waitUntil(() => last?.closed || last?.state.localClose === 1, { every: 1, what: 'the end of a stream' });
      await new Promise(setImmediate);
    },
    halfClose() {
      throw new Error('HTTP/2 ends every request in that way');
    },
    leave(way) {
      if (way === 'cancel') cancel.abort();
      else hangUp(socket, tcp, way);
    },
  };
}
