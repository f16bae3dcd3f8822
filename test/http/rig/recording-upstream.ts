import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { type ReadRequest, readRequest, valuesOf } from './strict-reader.ts';

/** One connection of the balancer: every byte that came, as latin1, and what the strict reader makes of it. */
export class UpstreamConnection {
  readonly socket: Socket;
  /** Every piece, as it came. */
  readonly pieces: string[] = [];
  /** What came after the last whole request. */
  rest = '';
  /** The bytes of the last whole request. */
  last = '';
  /** Why its bytes are no HTTP. Nothing on it is answered from then on. */
  fault: string | null = null;
  isClosed = false;
  /** Has carried an upload that is sent on while it comes: with the fast lane such have connections of their own. */
  isForUploads = false;
  /** From now on a tunnel: what comes stays in `rest` and is no request. */
  isTunnel = false;

  constructor(socket: Socket) {
    this.socket = socket;
    socket.on('error', () => {});
    socket.on('close', () => {
      this.isClosed = true;
    });
  }

  /** Whether a request has begun and not ended. */
  get isMidway(): boolean {
    return this.fault === null && this.rest !== '';
  }

  get bytes(): string {
    return this.pieces.join('');
  }

  /** Sends these bytes as they are. */
  send(text: string): void {
    this.socket.write(text, 'latin1');
  }
}

/** The request id that a worker must echo. */
export const idOf = (request: ReadRequest): string => valuesOf(request.fields, 'limpet-request')[0] ?? '';

/** An answer as a worker sends it. */
export function responseTo(
  request: ReadRequest,
  body: string,
  lines: readonly string[] = [],
  status = '200 OK',
): string {
  const head = [`HTTP/1.1 ${status}`, `limpet-request: ${idOf(request)}`, 'limpet-view: 1.1', ...lines];
  return `${[...head, `Content-Length: ${body.length}`, '', ''].join('\r\n')}${request.method === 'HEAD' ? '' : body}`;
}

/** What a worker does with a whole request. */
export type Script = (request: ReadRequest, connection: UpstreamConnection) => void;

/** Answers with method and target: every request's answer is its own. */
export const respondWithTarget: Script = (request, connection) =>
  connection.send(responseTo(request, `${request.method} ${request.target}`));

/**
 * Asks for the rest of an upload once its head has come, as a worker does. Any body becomes an upload if its client pauses, so a test on a
 * busy machine can meet one that it has not meant.
 */
export function admitUpload(connection: UpstreamConnection): void {
  const { rest, pieces } = connection;
  const headBytes = rest.indexOf('\r\n\r\n') + 4;
  const hasJustCome = headBytes > rest.length - (pieces.at(-1)?.length ?? 0);
  if (hasJustCome && rest.slice(0, headBytes).includes('\r\nlimpet-admit: '))
    connection.send('HTTP/1.1 102 Processing\r\n\r\n');
}

/** A worker of raw bytes on a real Unix socket: records what comes and sends what its script says. */
export class RecordingUpstream {
  /** Those that have carried a byte, which a balancer's ping does not. */
  connections: UpstreamConnection[] = [];
  readonly #sockets = new Set<Socket>();
  /** Every whole request of all connections, in the order they came. */
  readonly requests: ReadRequest[] = [];
  readonly #pieces: string[] = [];
  script: Script = respondWithTarget;
  /** Called with every connection, and with every piece of a request before it is whole. */
  onConnection: (connection: UpstreamConnection) => void = () => {};
  onBytes: (connection: UpstreamConnection) => void = admitUpload;
  readonly #server: Server;

  constructor() {
    this.#server = createServer((socket) => {
      const connection = new UpstreamConnection(socket);
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
      socket.once('data', () => this.connections.push(connection));
      socket.on('data', (chunk) => {
        const text = chunk.toString('latin1');
        connection.pieces.push(text);
        this.#pieces.push(text);
        connection.rest += text;
        connection.isForUploads ||= text.includes('\r\nlimpet-admit: ');
        this.onBytes(connection);
        this.#read(connection);
      });
      this.onConnection(connection);
    });
  }

  listen(path: string): Promise<void> {
    return new Promise((resolve) => this.#server.listen(path, resolve));
  }

  /** As a program that Limpet did not start; gives its port. */
  async listenOnPort(): Promise<number> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    return (this.#server.address() as AddressInfo).port;
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Every byte of all connections, in the order they came. */
  get bytes(): string {
    return this.#pieces.join('');
  }

  /** Forgets what has come until now, and connections that are closed. */
  forget(): void {
    this.requests.length = 0;
    this.#pieces.length = 0;
    this.connections = [...this.open];
    for (const { pieces } of this.connections) pieces.length = 0;
  }

  /** Connections that the balancer may use again. */
  get open(): readonly UpstreamConnection[] {
    return this.connections.filter((connection) => !connection.isClosed);
  }

  #read(connection: UpstreamConnection): void {
    while (connection.fault === null && !connection.isTunnel && connection.rest !== '') {
      const reading = readRequest(connection.rest);
      if (reading.kind === 'incomplete') return;
      if (reading.kind === 'invalid') {
        connection.fault = reading.why;
        connection.socket.destroy();
        return;
      }
      connection.last = connection.rest.slice(0, reading.end);
      connection.rest = connection.rest.slice(reading.end);
      this.requests.push(reading.message);
      this.script(reading.message, connection);
    }
  }
}
