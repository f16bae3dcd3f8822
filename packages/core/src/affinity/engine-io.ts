import type { SipKey } from '../base/siphash.ts';
import { type AffinityKey, affinityDigest } from './affinity-keys.ts';

/*
 * engine.io, which socket.io speaks. By long polling one connection is many requests, and only the process that has opened it knows
 * its id. The opening answer gives the id out, `0{"sid":"…"`, and the query of every later request names it, that of the upgrade to
 * WebSocket too. Clients in other programs and in pages of other origins keep no cookies, so nothing else holds the requests together.
 */

/** A client that has been silent for longer is gone: it answers a ping every 25 s unless the app says otherwise. */
const idleMs = 10 * 60_000;

/** Before the id stand a packet's type and, in version 3 of the protocol, its length. */
const opening = /^(?:\d{1,6}:)?0\{"sid":"([\w-]{1,128})"/;
/** The same for a page that polls by scripts. */
const scripted = /^___eio\[\d+\]\("(?:\d{1,6}:)?0\{\\"sid\\":\\"([\w-]{1,128})\\"/;
const named = /[?&]sid=([\w-]{1,128})(?:&|$)/;

/** So much of a body is enough to find the id in. */
export const openingBytes = 512;

const isOfEngine = (target: string): boolean => target.includes('EIO=');

/** Whether the request may open a connection: its answer then has the id. */
export const opensConnection = (target: string): boolean => isOfEngine(target) && !named.test(target);

/** The connection that a request belongs to; null: none. */
export const connectionOf = (target: string): string | null =>
  isOfEngine(target) ? (named.exec(target)?.[1] ?? null) : null;

/** The id that an answer gives out, read off the beginning of its body; null: it opens no connection. */
export const openedConnection = (body: string): string | null =>
  (opening.exec(body) ?? scripted.exec(body))?.[1] ?? null;

/** What the pin table knows a connection by. */
export const connectionAffinityKey = (rankKey: SipKey, pool: string, id: string): AffinityKey => ({
  by: 'connection',
  key: affinityDigest(rankKey, pool, 'connection', id),
  names: null,
  address: null,
  isArithmetic: false,
  idleMs,
});
