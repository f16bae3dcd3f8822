import { createHash } from 'node:crypto';
import { type ClientRequest, type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { assert } from '@limpet/core';
import { InputTimeout } from '@limpet/system';
import httpProxy from 'http-proxy';
import { probeClient } from '../connection/client-probes.ts';
import { closeWhenQuiet, lingeringClose, serveHalfClosed } from '../connection/closing.ts';
import { endAfter, guardEvents } from '../connection/exceptions.ts';
import { countGarbage } from '../connection/garbage.ts';
import { ClientDownstream } from '../http/downstream.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { readResponseHead } from '../http/response-head.ts';
import { tunnelHalfClosedMs } from '../limits/limits.ts';
import type { Endpoint } from '../upstream/endpoint.ts';
import { hostAndPortOf, takeSocketPath } from '../upstream/endpoint.ts';
import { readHeadsFirst } from '../upstream/normalize-head.ts';
import type { OutgoingRequest, UpstreamClient } from '../upstream/upstream-client.ts';
import { timeoutError } from '../upstream/upstream-client.ts';
import { headerListOf } from '../upstream/write-request.ts';

/**
 * A client that asks for a WebSocket. http-proxy's `ws()` sends the handshake of each attempt, writes the 101 and pipes the two sockets. The
 * client's connection is left alone until an attempt has succeeded, so that another one can be made.
 */
export class WebSocketUpgrade {
  readonly socket: Socket;
  /** For any response but a 101: Node's server has released the socket. The connection closes after it. */
  readonly down: ClientDownstream;
  /** Called when the tunnel opens. */
  onOpen = (): void => {};
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  /** The bytes that arrived with the head, until http-proxy has put them back into the socket. */
  #early: Buffer;
  readonly #onResponded: () => void;
  readonly #onDrain = (): void => void this.#response.emit('drain');
  readonly #receivedMs = performance.now();
  readonly #onEnd = (): void => serveHalfClosed(this.socket, this.#receivedMs, () => this.down);

  /** `onResponded`: called when its response is with the kernel, or the connection is a tunnel or closed. */
  constructor(request: IncomingMessage, socket: Socket, early: Buffer, onResponded: () => void) {
    this.#request = request;
    this.socket = socket;
    this.#early = early;
    this.#onResponded = onResponded;
    socket.once('close', onResponded);
    this.#response = new ServerResponse(request);
    this.down = new ClientDownstream(request, this.#response);
    this.down.isLast = true;
    this.#response.assignSocket(socket);
    socket.on('drain', this.#onDrain).once('end', this.#onEnd);
    this.#response.once('finish', () => {
      this.#detachResponse();
      lingeringClose(socket);
    });
  }

  clientFor(endpoint: Endpoint): UpstreamClient {
    return { send: (outgoing) => this.#send(endpoint, outgoing) };
  }

  #send(endpoint: Endpoint, outgoing: OutgoingRequest): void {
    const { origin, tls } = endpoint;
    const socketPath = takeSocketPath(endpoint);
    const proxy = httpProxy.createProxyServer({
      target: { protocol: origin.protocol, ...hostAndPortOf(origin), ...(socketPath && { socketPath }) },
      ...(tls && { ssl: { ...tls }, secure: tls.rejectUnauthorized }),
      // http-proxy would parse and normalize the path, which has to arrive byte for byte. It is set below.
      toProxy: true,
      ignorePath: true,
    });
    // Without a listener, http-proxy throws when a socket fails.
    proxy.on('error', () => {});
    const sent: ClientRequest[] = [];
    proxy.on('proxyReqWs', (upstreamRequest) => {
      upstreamRequest.path = outgoing.head.path;
      // 0 stops Node from dropping header lines. The size of the head is still limited.
      upstreamRequest.maxHeadersCount = 0;
      sent.push(upstreamRequest);
    });
    // http-proxy forwards `headers`, so they become the checked head, and nothing else of the client's.
    this.#request.headers = headersOf(headerListOf(outgoing, ['connection', 'Upgrade', 'upgrade', 'websocket']));
    const early = this.#early;
    this.#early = Buffer.alloc(0);
    proxy.ws(this.#request, this.socket, early);
    assert(sent[0] !== undefined, 'http-proxy sends a GET with Upgrade: websocket at once');
    this.#readResponse(sent[0], tls === null ? 'connect' : 'secureConnect', outgoing);
  }

  /**
   * Reports the response to the attempt, and leaves only a checked 101 to http-proxy. Its own listeners would give the client a worker's
   * 421, relay a refusal without back pressure, and close the client's connection at a failure that a retry can mend. `ws()` has no option
   * against that: `selfHandleResponse` applies to `web()` only.
   */
  #readResponse(sent: ClientRequest, connectEvent: string, { handler, timeoutMs }: OutgoingRequest): void {
    const [openTunnel] = sent.listeners('upgrade');
    for (const event of ['upgrade', 'response', 'error']) sent.removeAllListeners(event);
    let response: IncomingMessage | null = null;
    let isAborted = false;
    const abort = (reason: Error): void => {
      isAborted = true;
      sent.destroy(reason);
    };
    // http-proxy has no timeout for an upstream that accepts and stays silent.
    const timer = new InputTimeout(() => abort(timeoutError), timeoutMs);
    const readHead = (message: IncomingMessage): ResponseHead => {
      timer.clear();
      response = message;
      return readResponseHead('GET', message.statusCode ?? 0, message.statusMessage ?? '', message.rawHeaders);
    };
    sent.once('socket', (socket) => {
      guardEvents(socket, socket);
      readHeadsFirst(socket).begin('GET', true);
      socket.once(connectEvent, () => {
        handler.started({
          abort,
          hangUp: () => socket.end(),
          pause: () => response?.pause(),
          resume: () => response?.resume(),
        });
      });
    });
    sent.on('error', (error) => {
      timer.clear();
      if (response === null) handler.failed(error);
    });
    sent.on('information', ({ statusCode, rawHeaders }) => {
      if (statusCode === 101) abort(Object.assign(new Error(noUpgrade), { code: 'LIMPET_NO_ANSWER' }));
      else handler.head(readResponseHead('GET', statusCode, '', rawHeaders));
    });
    sent.on('response', (message) => {
      const head = readHead(message);
      // Node treats a 101 without Connection and Upgrade as a final response.
      if (head.status < 200) head.fault = noUpgrade;
      guardEvents(message, this.socket);
      message.on('data', (chunk: Buffer) => handler.data(chunk));
      // Emitted whatever ends it. A connection that breaks in the middle leaves it incomplete.
      message.once('close', () =>
        message.complete ? handler.end(message.rawTrailers) : handler.failed(new Error('a broken response')),
      );
      handler.head(head);
      // The upgrade is declined. Reads the socket to notice when the client leaves, because the response may never end.
      if (!isAborted && head.verdict === undefined) this.socket.once('end', () => closeWhenQuiet(this.socket)).resume();
    });
    sent.on('upgrade', (message, upstream: Socket, early) => {
      upstream.on('error', () => {});
      const head = readHead(message);
      if (!opensWebSocket(sent, message)) head.fault ??= 'the upgrade';
      handler.head(head);
      if (isAborted) return void upstream.destroy();
      message.headers = headersOf(['Connection', 'Upgrade', 'Upgrade', 'websocket', ...head.lines]);
      this.#detachResponse();
      this.onOpen();
      keepTunnel(this.socket, upstream, () => handler.end());
      try {
        assert(openTunnel !== undefined, "http-proxy opens the tunnel in a listener for 'upgrade'");
        // http-proxy writes the head as a string, which has one character for each byte.
        this.socket.setDefaultEncoding('latin1');
        openTunnel.call(sent, message, upstream, early);
        // Not before the pipes: the bytes that came with the 101 would go to this listener alone.
        for (const one of [this.socket, upstream]) one.on('data', countGarbage);
      } catch (error) {
        endAfter(error, this.socket);
      }
    });
  }

  #detachResponse(): void {
    this.socket.off('drain', this.#onDrain).off('end', this.#onEnd);
    this.#response.detachSocket(this.socket);
    this.socket.off('close', this.#onResponded);
    this.#onResponded();
  }
}

const noUpgrade = 'a 101 without an upgrade';

/** Whether the response opens the WebSocket that was asked for (RFC 6455 §4.1): a 101 of something else is no tunnel. */
function opensWebSocket(sent: ClientRequest, { statusCode, headers }: IncomingMessage): boolean {
  const key = sent.getHeader('sec-websocket-key');
  const proof = createHash('sha1').update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest('base64');
  return (
    statusCode === 101 && headers.upgrade?.toLowerCase() === 'websocket' && headers['sec-websocket-accept'] === proof
  );
}

/** Lines, names and values alternating, as http-proxy and Node's client take them: several of a name in one list. */
function headersOf(lines: readonly string[]): Record<string, string | string[]> {
  const spelled = new Map<string, string>();
  // No prototype, so that a header may be named `__proto__`.
  const headers: Record<string, string | string[]> = Object.create(null);
  for (let at = 0; at + 1 < lines.length; at += 2) {
    const own = lines[at] ?? '';
    const name = spelled.get(own.toLowerCase()) ?? own;
    spelled.set(own.toLowerCase(), name);
    const value = lines[at + 1] ?? '';
    const present = headers[name];
    if (present === undefined) headers[name] = value;
    else headers[name] = Array.isArray(present) ? [...present, value] : [present, value];
  }
  return headers;
}

/**
 * Ties the lifetimes of a tunnel's two sockets together. A half-close is passed on; a full close closes the other socket after its data is
 * flushed. `closed` is called when both are closed. Only a half-closed tunnel has an idle timeout, because silence may be normal for the
 * app. TCP keep-alive detects lost clients.
 */
function keepTunnel(client: Socket, upstream: Socket, closed: () => void): void {
  probeClient(client);
  let isBounded = false;
  const bound = (): void => {
    if (isBounded) return;
    isBounded = true;
    for (const socket of [client, upstream]) socket.setTimeout(tunnelHalfClosedMs, () => socket.destroy());
  };
  let open = 2;
  const join = (one: Socket, other: Socket): void => {
    one.allowHalfOpen = true;
    one.once('end', bound);
    one.once('close', () => {
      bound();
      other.destroySoon();
      open -= 1;
      if (open === 0) closed();
    });
  };
  join(client, upstream);
  join(upstream, client);
}
