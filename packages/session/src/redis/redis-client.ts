import { type EventEmitter, once } from 'node:events';
import { isIP } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RepositoryAddress, RepositoryHost } from '@limpet/core';
import { reasonOf } from '../repository/store-errors.ts';
import { connectMs, LivenessProbes, silentMs } from '../repository/store-health.ts';
import type { RedisArgument, RedisConnection, RedisListener } from './redis-contract.ts';

/** The longest delay between connection attempts. */
export const reconnectMsMax = 500;
/** The most pending commands. Further commands fail at once. */
const waitingMax = 20_000;

/** How a server, a proxy or an ACL refuses CLIENT TRACKING. */
const trackingRefusal = /^(?:ERR|NOPERM) .*(?:tracking|['`]client['`])|^ERR (?:unknown subcommand|syntax error)/i;

/** The library's socket timeout may notice a silent connection just before a liveness probe does. */
const silentSocket = 'a server does not answer, so the connection is replaced';

export type RedisLibrary = typeof import('@redis/client');

export type CommonClientOptions = ReturnType<typeof optionsOf>;

/** The options shared by single-server, Cluster and Sentinel clients. */
export function optionsOf(library: RedisLibrary, place: RepositoryAddress, listener: RedisListener) {
  const { invalidations } = listener;
  let isTrackingRefused = false;
  // Poses as the library's client-side cache, to enable tracking on each connection and learn of invalidations and disconnects.
  class Tracker extends library.BasicPooledClientSideCache {
    override trackingOn(): string[] {
      return isTrackingRefused ? ['PING'] : ['CLIENT', 'TRACKING', 'ON', 'NOLOOP'];
    }
    override invalidate(key: RedisArgument | null): void {
      if (key === null) invalidations.flushed();
      else invalidations.changed(String(key));
    }
    override clear(): void {
      invalidations.lost();
    }
  }
  const clientSideCache: InstanceType<RedisLibrary['BasicPooledClientSideCache']> = new Tracker();
  const { username, password, isTls } = place;
  const socket = {
    connectTimeout: connectMs,
    socketTimeout: silentMs,
    reconnectStrategy: (retries: number) => Math.min(50 * 2 ** Math.min(retries, 5), reconnectMsMax),
    ...(isTls && { tls: true as const }),
  };
  const login = { ...(username !== null && { username }), ...(password !== null && { password }) };
  return {
    /** The socket options for one server. Node sends no server name by itself, and TLS allows none for an IP address. */
    socketTo: ({ host, port }: RepositoryHost) => ({
      ...socket,
      host,
      port,
      ...(isTls && isIP(host) === 0 && { servername: host }),
    }),
    // Queued commands would be sent right behind the handshake, into database 0 if SELECT fails. In a Cluster they would wait for a dead master.
    client: { ...login, socket, commandsQueueMaxLength: waitingMax, disableOfflineQueue: true },
    /** Handles connection errors. */
    report(error: unknown): void {
      const why = reasonOf(error);
      if (trackingRefusal.test(why)) {
        isTrackingRefused = true;
        invalidations.refused(why);
      } else listener.trouble(error instanceof library.SocketTimeoutError ? silentSocket : why);
    },
    clientSideCache,
    replies: { typeMapping: { [library.RESP_TYPES.BLOB_STRING]: Buffer, [library.RESP_TYPES.MAP]: Array } },
  };
}

interface Connecting {
  readonly isReady: boolean;
  on(event: 'error', listener: (error: unknown) => void): unknown;
  connect(): Promise<unknown>;
  destroy(): unknown;
}

/** Retries `connect`. The library does that for a single server, but gives up when it reaches no Cluster node. */
export function stayConnected(
  client: Connecting,
  report: (error: unknown) => void,
): { readonly renew: () => void; readonly close: () => Promise<void> } {
  let isClosed = false;
  let isConnecting = false;
  client.on('error', report);
  const connect = async (): Promise<void> => {
    isConnecting = true;
    while (!isClosed) {
      try {
        await client.connect();
        break;
      } catch (error) {
        if (!isClosed) report(error);
        await sleep(reconnectMsMax, undefined, { ref: false });
      }
    }
    isConnecting = false;
  };
  void connect();
  return {
    renew() {
      // The library is already reconnecting a client that is not ready, and would continue in parallel.
      if (isConnecting || isClosed || !client.isReady) return;
      isConnecting = true;
      void Promise.resolve(client.destroy()).catch(report).then(connect);
    },
    async close() {
      isClosed = true;
      await client.destroy();
    },
  };
}

/** Rejects at an error, and when the client is closed. */
async function nextReady(client: EventEmitter): Promise<void> {
  const done = new AbortController();
  const ended = once(client, 'end', done).then(() => Promise.reject(new Error('the connection was replaced')));
  await Promise.race([once(client, 'ready', done), ended]).finally(() => done.abort());
}

/** Wraps `send` so that it waits for the handshake of a node-redis client, and fails with the error of that handshake. */
export function afterHandshake(
  client: EventEmitter & { readonly isReady: boolean },
  send: (words: RedisArgument[]) => Promise<unknown>,
): typeof send {
  let ready: Promise<unknown> | null = null;
  return (words) => {
    if (client.isReady) return send(words);
    ready ??= nextReady(client).finally(() => {
      ready = null;
    });
    return ready.then(
      () => send(words),
      // The next handshake goes without tracking, so this one is no reason to reject a write.
      (error) => Promise.reject(trackingRefusal.test(reasonOf(error)) ? new Error('reconnecting') : error),
    );
  };
}

/**
 * Wraps `send` so that no command reaches a replica, as the specification of Sentinel clients demands: a Sentinel may name a former master.
 * A Sentinel disconnects the clients of a server whose role it changes, so one check for each connection is enough.
 */
function onlyToMaster(
  client: EventEmitter,
  send: (words: RedisArgument[]) => Promise<unknown>,
  report: (error: unknown) => void,
): typeof send {
  let isMaster = false;
  let checked: Promise<void> | null = null;
  for (const event of ['ready', 'error', 'end'])
    client.on(event, () => {
      isMaster = false;
    });
  const check = async (): Promise<void> => {
    const role = await send(['ROLE']).then(
      (reply) => String((reply as unknown[])[0]),
      // An ACL need not allow the command.
      (error) => (/^(?:NOPERM|ERR unknown command) .*role/i.test(reasonOf(error)) ? 'master' : Promise.reject(error)),
    );
    isMaster = role === 'master';
    if (isMaster) return;
    const error = new Error(
      'the server that the Sentinels name is a replica, so Limpet waits until they name a master',
    );
    report(error);
    throw error;
  };
  return (words) => {
    if (isMaster) return send(words);
    checked ??= check().finally(() => {
      checked = null;
    });
    return checked.then(() => send(words));
  };
}

/** Connects to one server with node-redis. */
export function connectServer(
  library: RedisLibrary,
  host: RepositoryHost,
  database: number,
  { socketTo, client: options, clientSideCache, replies, report }: CommonClientOptions,
  mustBeMaster = false,
): RedisConnection & { readonly isReady: boolean } {
  const client = library.createClient({ ...options, database, clientSideCache, socket: socketTo(host) });
  const { renew, close } = stayConnected(client, report);
  const toAny = afterHandshake(client, (words) => client.sendCommand(words, replies));
  const send = mustBeMaster ? onlyToMaster(client, toAny, report) : toAny;
  const calls = new LivenessProbes();
  return {
    get isReady() {
      return client.isReady;
    },
    tracking: { isCluster: false, servers: () => [['', send]] },
    reconnect: renew,
    send: (_, __, words) => send(words),
    ping: () => calls.ask('', () => send(['PING']), silentMs, renew),
    keys: (prefix) => scan(send, prefix),
    close,
  };
}

const keysAtOnce = 1_000;

/** All keys of one server that begin with `prefix`, some of them perhaps twice. */
export async function* scan(
  send: (words: string[]) => Promise<unknown>,
  prefix: string,
): AsyncGenerator<readonly string[]> {
  const pattern = `${prefix.replace(/[\\*?[\]]/g, '\\$&')}*`;
  let cursor = '0';
  do {
    const words = ['SCAN', cursor, 'MATCH', pattern, 'COUNT', String(keysAtOnce)];
    const [next, keys] = (await send(words)) as readonly [unknown, readonly unknown[]];
    cursor = String(next);
    yield keys.map(String);
  } while (cursor !== '0');
}
