import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import { addressOf } from './addresses.ts';
import type { RawHead } from './request-head.ts';

/** The raw parts of a request that its upstream head is built from. */
export const rawHeadOf = (request: IncomingMessage): RawHead => ({
  method: request.method ?? '',
  url: request.url ?? '',
  httpVersion: request.httpVersion,
  rawHeaders: request.rawHeaders,
  body: 'by-fields',
  address: addressOf(request.socket),
  port: request.socket.remotePort,
  isSecure: request.socket instanceof TLSSocket,
});
