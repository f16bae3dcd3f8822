import {
  createServer,
  type IncomingMessage,
  METHODS,
  type Server as PlainServer,
  type ServerOptions,
  type ServerResponse,
} from 'node:http';
import { createServer as createTlsServer, Server as TlsServer } from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { type ClientLimits, clientLimitsDefault } from '@limpet/config/client-limits';
import type { ErrorCode } from '@limpet/core';
import { closeIfStillIdle, isEndedByClient, serveHalfClosed, setKeepAliveTimeout } from '../connection/closing.ts';
import { endAfter, runGuarded } from '../connection/exceptions.ts';
import type { Tls } from '../connection/tls.ts';
import { bytesOf, isAuthority } from '../http/addresses.ts';
import { connectionTokens } from '../http/fields.ts';
import { buildRequestHead, rawHeadOf } from '../http/request-head.ts';
import { checkEveryMs, clientIdleMs, readAheadBytes } from '../limits/limits.ts';
import { type ReportedLimit, warnOfGrpc } from '../log/log.ts';
import { handleRequest, type IncomingRequest } from '../proxy/handle-request.ts';
import type { BalancerContext } from '../proxy/route-request.ts';
import { isUpgrade, upgrade } from '../websocket/upgrade.ts';
import { detectChunkJoining, limitChunkExtensions } from './chunk-extensions.ts';
import { afterPipelined, lastPipelined, PipelinedRequest } from './pipelining.ts';
import { abortConnection, afterLongLine, ignoreRest, refuseBytes } from './refusal.ts';

export type Http1Server = PlainServer | TlsServer;

/**
 * The careful lane's server for HTTP/1: node:http with every limit set, over TLS if there is any, ready to listen. `redirectsTo`: if set,
 * the server only redirects to this HTTPS port.
 */
export function createHttp1Server(
  context: BalancerContext,
  tls: Tls | null,
  redirectsTo: number | null = null,
): Http1Server {
  const { clientLimits = clientLimitsDefault, keepAliveMs = clientIdleMs } = context.cluster.settings ?? {};
  const ignored = new WeakSet<IncomingMessage>();
  const options: ServerOptions = {
    insecureHTTPParser: false,
    // Checked by the head builder, which also takes HTTP/1.0 and absolute targets into account.
    requireHostHeader: false,
    connectionsCheckingInterval: checkEveryMs(clientLimits.headTimeMs),
    noDelay: true,
    highWaterMark: readAheadBytes,
    // Without this option, Node consumes the body of any request that looks like an upgrade, and the body is lost.
    shouldUpgradeCallback: (request: IncomingMessage) => {
      try {
        const isTaken = !hasBody(request) || (redirectsTo === null && isUpgrade(context, request));
        if (!isTaken) ignored.add(request);
        return isTaken;
      } catch {
        return true; // The upgrade handler hits the same error, and closes only this connection.
      }
    },
  };
  void detectChunkJoining();
  const server = tls === null ? createServer(options) : createTlsServer({ ...options, ...tls.options });
  // An untyped option: Node finishes the response to a client that has half-closed.
  Object.assign(server, { httpAllowHalfOpen: true });
  server.on('request', ({ socket }) => {
    if (socket.listeners('end').includes(onEnd)) return;
    socket.on('end', onEnd);
  });
  applyLimits(server, clientLimits);
  setKeepAliveTimeout(server, keepAliveMs);
  server.on('timeout', closeIfStillIdle);
  const accept = (request: IncomingMessage, response: ServerResponse): void => {
    const turn = new PipelinedRequest(request, response);
    // Node drops the bytes that it has read after an ignored upgrade, so a following request would be parsed from its middle.
    turn.down.isLast = ignored.has(request);
    turn.down.keptMs = context.cluster.settings?.keepAliveMs ?? clientIdleMs;
    limitChunkExtensions(
      turn,
      () => context.cluster.settings?.clientLimits ?? clientLimitsDefault,
      () => {
        context.refusals.record('chunkExtensionBytes');
        const { responseHeaders } = context.cluster.settings ?? {};
        abortConnection(request.socket, 'LIMPET_CHUNK_EXTENSIONS', { responseHeaders });
      },
    );
    turn.begin(() => start(context, server, turn, redirectsTo));
  };
  for (const event of ['request', 'checkContinue', 'checkExpectation'])
    server.on(event, (request, response) => runGuarded(request.socket, () => accept(request, response)));
  server.on('tlsClientError', ({ code }: NodeJS.ErrnoException) => {
    if (code === 'ERR_SSL_NO_APPLICATION_PROTOCOL')
      warnOfGrpc(context.log, 'a client refused HTTP/1.1, as gRPC clients do');
  });
  server.on('connect', (request, socket) => {
    socket.on('error', () => {});
    afterPipelined(socket, () => {
      const { responseHeaders } = context.cluster.settings ?? {};
      if (isAuthority(request.url ?? '')) refuseBytes(socket, 'LIMPET_METHOD', { what: 'CONNECT', responseHeaders });
      else refuseBytes(socket, 'LIMPET_BAD_REQUEST', { what: 'the request target', responseHeaders });
    });
  });
  server.on('clientError', (error: ClientError, socket) => {
    if (error.rawPacket?.toString('latin1', 0, http2Preface.length) === http2Preface)
      warnOfGrpc(context.log, 'a client began HTTP/2 without negotiating it, as gRPC clients do');
    const isSilent = error.code === 'ERR_HTTP_REQUEST_TIMEOUT' && bytesOf(socket as Socket) === 0;
    if (!isOfHttp(error.code) || !socket.writable || isSilent) socket.destroy();
    // If the `close` before them came in a trailer, only the parser knows of it.
    else if (error.code === 'HPE_CLOSED_CONNECTION') ignoreRest(socket);
    else if (error.code === 'HPE_HEADER_OVERFLOW' && error.rawPacket !== undefined) {
      afterLongLine(socket, error.rawPacket.subarray(error.bytesParsed), (isRequestLine) =>
        refuseUnparsed(context, socket, isRequestLine ? 'LIMPET_TARGET_TOO_LONG' : 'LIMPET_HEADERS_TOO_LARGE'),
      );
    } else refuseUnparsed(context, socket, codeOfClientError(error));
  });
  server.on('upgrade', (request, socket, early) => {
    const ignore = (): void => {};
    socket.on('error', ignore);
    afterPipelined(socket, () => {
      try {
        // Node types it as Duplex, but this server gets only sockets.
        const isPlain = redirectsTo !== null || upgrade(context, request, socket as Socket, early) === 'plain';
        if (!isPlain) return;
        // The server adds its own listener again. Repeated upgrades on one connection must not accumulate listeners.
        socket.off('error', ignore);
        serveWithoutUpgrade(server, request, socket, early);
      } catch (error) {
        endAfter(error, socket);
      }
    });
  });
  return server;
}

/** Refuses a request at which Node's parser has stopped. */
function refuseUnparsed({ cluster: { settings }, refusals }: BalancerContext, socket: Duplex, code: ErrorCode): void {
  const limit = limitOf(code, settings?.clientLimits ?? clientLimitsDefault);
  if (limit !== null) refusals.record(limit);
  // A fault of the head counts before one of its body, also in a pipelined request that has not had its turn yet.
  const request = lastPipelined(socket)?.request;
  const { sitePages, responseHeaders } = settings ?? {};
  const head = request?.complete === false && settings ? buildRequestHead(rawHeadOf(request), settings) : null;
  if (head?.kind === 'refused') abortConnection(socket, head.code, { what: head.what, sitePages, responseHeaders });
  else abortConnection(socket, code, { sitePages, responseHeaders });
}

function onEnd(this: Socket): void {
  const last = lastPipelined(this);
  if (last?.running.response.closed === false) serveHalfClosed(this, last.receivedMs, () => last.running.down);
}

/** Sets the limits that Node enforces. Changed sizes apply to new connections, changed timeouts to all. */
export function applyLimits(server: Http1Server, limits: ClientLimits): void {
  const { headBytes, headerLines, headTimeMs, requestTimeMs } = limits;
  // Node counts fewer bytes than `buildRequestHead`, so it is never the stricter one.
  Object.assign(server, { maxHeaderSize: headBytes });
  // Node silently drops further lines. One extra line lets `buildRequestHead` detect the excess.
  server.maxHeadersCount = headerLines + 1;
  server.headersTimeout = requestTimeMs === 0 ? headTimeMs : Math.min(headTimeMs, requestTimeMs);
  // Node reads 32 bits of it, so 50 days would become 7 hours.
  server.requestTimeout = requestTimeMs < 2 ** 32 ? requestTimeMs : 0;
}

/** Parse errors and timeouts get an error page. Other errors mean a broken connection or a failed handshake. */
const isOfHttp = (code: string | undefined): boolean =>
  code?.startsWith('HPE_') === true || code?.startsWith('ERR_HTTP_') === true;

/** An error of Node's parser: with the bytes it was reading, and how many of them it took. */
interface ClientError extends NodeJS.ErrnoException {
  readonly rawPacket?: Buffer;
  readonly bytesParsed?: number;
}

/** RFC 9113 §3.4. */
const http2Preface = 'PRI * HTTP/2.0';

const methodLengthMax = Math.max(...METHODS.map((method) => method.length));

function codeOfClientError({ code, rawPacket, bytesParsed = 0 }: ClientError): ErrorCode {
  if (code === 'HPE_INVALID_METHOD' && rawPacket !== undefined) {
    // Longer than any known method: 501 (RFC 9112 §3). Only where the rest of the line is at hand and says that it is HTTP.
    const line = rawPacket.toString('latin1', rawPacket.lastIndexOf('\n', bytesParsed) + 1).slice(0, 1_024);
    const method = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+) [!-~]+ HTTP\/1\.[01]\r\n/.exec(line)?.[1] ?? '';
    if (method.length > methodLengthMax) return 'LIMPET_METHOD_UNKNOWN';
  }
  if (code === 'HPE_CHUNK_EXTENSIONS_OVERFLOW') return 'LIMPET_CHUNK_EXTENSIONS';
  if (code === 'HPE_HEADER_OVERFLOW') return 'LIMPET_HEADERS_TOO_LARGE';
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') return 'LIMPET_REQUEST_TIMEOUT';
  return 'LIMPET_BAD_REQUEST';
}

/** The limit that Node's parser has enforced. */
function limitOf(code: ErrorCode, { targetBytes, headBytes }: ClientLimits): ReportedLimit | null {
  if (code === 'LIMPET_TARGET_TOO_LONG') return targetBytes < headBytes ? 'targetBytes' : 'headBytes';
  if (code === 'LIMPET_HEADERS_TOO_LARGE') return 'headBytes';
  if (code === 'LIMPET_CHUNK_EXTENSIONS') return 'chunkExtensionBytes';
  return code === 'LIMPET_REQUEST_TIMEOUT' ? 'headTimeMs' : null;
}

function start(
  context: BalancerContext,
  server: Http1Server,
  turn: PipelinedRequest,
  redirectsTo: number | null,
): Promise<void> {
  const { down, request, response } = turn;
  // A client that has ended its connection would not send its further requests again.
  if (!server.listening && !isEndedByClient(request.socket)) down.isLast = true;
  const end = context.responses.begin();
  const isAwaited = !down.isGone;
  if (isAwaited) response.once('close', end);
  const handled = handleRequest(context, incomingOf(turn, server.listening, redirectsTo));
  return isAwaited ? handled : handled.then(end);
}

function incomingOf(
  { request, response, body, down }: PipelinedRequest,
  isOpen: boolean,
  redirectsTo: number | null,
): IncomingRequest {
  return {
    method: request.method ?? '',
    get logged() {
      return rawHeadOf(request);
    },
    accept: request.headers.accept ?? '',
    // HTTP/1.0 has no interim responses, so Expect is ignored.
    expect: request.httpVersion === '1.1' ? request.headers.expect : undefined,
    readHead: (options) => {
      // HTTP/1.0 may omit Host, but a redirect needs it.
      if (redirectsTo !== null && request.headers.host === undefined)
        return { kind: 'refused', code: 'LIMPET_BAD_REQUEST', what: 'exactly one valid Host is needed' };
      return buildRequestHead(rawHeadOf(request), options);
    },
    redirectsTo,
    body,
    down,
    isEncrypted: request.socket instanceof TLSSocket,
    isOpen,
    askForBody: () => {
      down.isInvited = true;
      response.writeContinue();
    },
    beLast: () => {
      down.isLast = true;
    },
  };
}

const hasBody = ({ headers }: IncomingMessage): boolean =>
  headers['transfer-encoding'] !== undefined || (headers['content-length'] ?? '0') !== '0';

/**
 * Serves a request without the upgrade that it offers. Java's clients make an offer with every request, so the connection is kept. It is
 * closed if a body or other bytes follow, as it is after an upgrade that `shouldUpgradeCallback` has declined.
 */
function serveWithoutUpgrade(server: Http1Server, request: IncomingMessage, socket: Duplex, early: Buffer): void {
  let head = `${request.method} ${request.url} HTTP/${request.httpVersion}\r\n`;
  const { rawHeaders } = request;
  const closing = early.length > 0 || hasBody(request) ? ['close'] : [];
  for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
    const name = rawHeaders[at]?.toLowerCase();
    if (name === 'upgrade' || name === 'http2-settings') continue;
    if (name === 'connection') {
      const rest = connectionTokens(rawHeaders[at + 1] ?? '').filter((token) => token !== 'upgrade');
      head += `Connection: ${[...closing, ...rest].join(', ')}\r\n`;
      continue;
    }
    head += `${rawHeaders[at]}: ${rawHeaders[at + 1]}\r\n`;
  }
  socket.unshift(Buffer.concat([Buffer.from(`${head}\r\n`, 'latin1'), early]));
  // Emits the socket as a new connection, skipping the TLS handshake.
  server.emit(server instanceof TlsServer ? 'secureConnection' : 'connection', socket);
}
