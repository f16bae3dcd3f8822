import type { SipKey } from '../base/siphash.ts';
import { type AffinityKey, affinityDigest } from './affinity-keys.ts';
import type { AffinityRequest } from './affinity-request.ts';

/**
 * Affinity for engine.io, the transport of socket.io. With long polling, one connection consists of many requests, and only the process
 * that opened it knows its id. The first response contains the id (`0{"sid":"…"`), and every later request has it in the query, including
 * the WebSocket upgrade. Non-browser and cross-origin clients keep no cookies, so only this id links their requests.
 */

/** A client that has been silent for longer is gone: it answers a ping every 25 s unless the app says otherwise. */
const idleMs = 10 * 60_000;

/** The id follows the packet type and, in protocol version 3, the packet length. */
const opening = /^(?:\d{1,6}:)?0\{"sid":"([\w-]{1,128})"/;
/** The same for JSONP polling. */
const scripted = /^___eio\[\d+\]\("(?:\d{1,6}:)?0\{\\"sid\\":\\"([\w-]{1,128})\\"/;
const named = /[?&]sid=([\w-]{1,128})(?:&|$)/;

/** The id is within this many bytes from the start of the body. */
export const openingBytes = 512;

/** Every request of engine.io has this in its target. */
export const engineIoMark = 'EIO=';

type Target = Pick<AffinityRequest, 'target' | 'mayBeEngineIo'>;

const isOfEngine = (request: Target): boolean => request.mayBeEngineIo ?? request.target.includes(engineIoMark);

/** Whether the request may open a connection, whose id is then in the response. */
export const opensConnection = (request: Target): boolean => isOfEngine(request) && !named.test(request.target);

/** The connection that a request belongs to; null: none. */
export const connectionOf = (request: Target): string | null =>
  isOfEngine(request) ? (named.exec(request.target)?.[1] ?? null) : null;

/** Reads the connection id from the start of a response body; null if the response opens no connection. */
export const openedConnection = (body: string): string | null =>
  (opening.exec(body) ?? scripted.exec(body))?.[1] ?? null;

export const connectionAffinityKey = (rankKey: SipKey, pool: string, id: string): AffinityKey => ({
  by: 'connection',
  key: affinityDigest(rankKey, pool, 'connection', id),
  names: null,
  address: null,
  isArithmetic: false,
  idleMs,
});
