import type { EventEmitter } from 'node:events';
import { pathToFileURL } from 'node:url';
import { LimpetError } from '@limpet/core';
import { reasonOf } from '../repository/store-errors.ts';
import { afterHandshake, scan } from './redis-client.ts';
import type { ConnectRedis, RedisArgument, RedisConnection, RedisListener } from './redis-contract.ts';

/** An ioredis or iovalkey client. Only a Cluster has `nodes`. */
interface IoClient extends EventEmitter {
  readonly options?: { readonly keyPrefix?: string; readonly db?: number };
  sendCommand(command: unknown): unknown;
  callBuffer(command: string, ...words: RedisArgument[]): Promise<unknown>;
  nodes?(role: 'master'): readonly IoClient[];
  disconnect(reconnect?: boolean): void;
}

/** A node-redis client for a single server. */
interface NodeClient extends EventEmitter {
  readonly isReady: boolean;
  readonly isOpen: boolean;
  connect(): Promise<unknown>;
  sendCommand(words: readonly RedisArgument[], options?: object): Promise<unknown>;
  destroy(): void;
}

const has = <T>(value: unknown, ...names: readonly (string & keyof T)[]): value is T =>
  typeof value === 'object' && value !== null && names.every((name) => typeof Reflect.get(value, name) === 'function');

/** The character codes of RESP's bulk string (`$`) and map (`%`) types. */
const replies = { typeMapping: { 36: Buffer, 37: Array } };

/**
 * Uses the operator's own client: the module's default export, or its result if it is a function. Limpet gets no invalidation messages from
 * such a client, so every request reads its session from the server.
 */
export async function loadInjected(file: string): Promise<ConnectRedis> {
  const { default: exported } = (await import(pathToFileURL(file).href)) as { readonly default?: unknown };
  const client: unknown = typeof exported === 'function' ? await exported() : exported;
  if (has<IoClient>(client, 'callBuffer', 'disconnect', 'on')) return (listener) => ofIo(client, listener);
  if (has<NodeClient>(client, 'sendCommand', 'connect', 'destroy', 'on')) return (listener) => ofNode(client, listener);
  throw new LimpetError('LIMPET_STORE_MODULE', { file });
}

/** iovalkey and older versions of ioredis find the keys of a command, and so its master in a Cluster, only by its lower-case name. */
async function call(client: IoClient, [command = '', ...words]: readonly RedisArgument[]): Promise<unknown> {
  const reply = await client.callBuffer(String(command).toLowerCase(), ...words);
  // Under that name they also turn a hash into an object.
  return command === 'HGETALL' && !Array.isArray(reply) ? Object.entries(reply as object).flat() : reply;
}

/** The client to send commands with, once it is certain which database and which keys they reach. */
async function prepare(client: IoClient, listener: RedisListener): Promise<IoClient> {
  const { db = 0, keyPrefix = '' } = client.options ?? {};
  // When its own SELECT fails, the client continues in database 0.
  if (db > 0) await call(client, ['SELECT', String(db)]);
  if (keyPrefix === '') return client;
  const key = 'limpet:';
  // An ACL that allows only prefixed keys denies the unprefixed one: then no session is stored without the prefix.
  const received = await client.callBuffer('EVAL', 'return KEYS[1]', '1', key).catch((error) => {
    if (!reasonOf(error).startsWith('NOPERM')) throw error;
  });
  if (String(received) !== key) return client;
  // This library does not prefix the upper-case commands of earlier Limpet releases. Adding the prefix would lose their sessions.
  listener.notice('keyPrefix does not apply to sessions with this client library: their keys begin with limpet:');
  return Object.create(client, {
    options: { value: { ...client.options, keyPrefix: '', enableAutoPipelining: false } },
    sendCommand: { value: client.sendCommand.bind(client) },
  });
}

function ofIo(client: IoClient, listener: RedisListener): RedisConnection {
  let prepared: Promise<IoClient> | null = null;
  const forget = (): void => {
    prepared = null;
  };
  const whenPrepared = (): Promise<IoClient> => {
    if (prepared !== null) return prepared;
    prepared = prepare(client, listener);
    prepared.catch(forget);
    return prepared;
  };
  client.on('error', (error) => listener.trouble(reasonOf(error)));
  client.on('close', forget);
  client.on('ready', () => listener.invalidations.lost());
  client.on('-node', () => listener.invalidations.lost());
  return {
    tracking: null,
    ...(client.nodes === undefined && { reconnect: () => client.disconnect(true) }),
    send: async (_, __, words) => call(await whenPrepared(), words),
    ping: () => call(client, ['PING']),
    async *keys(prefix) {
      // The client adds its prefix to keys, but not to the pattern of SCAN, and does not remove it from the reply.
      const added = (await whenPrepared()).options?.keyPrefix ?? '';
      // A Cluster knows its masters only once it is connected.
      await call(client, ['PING']);
      for (const node of client.nodes?.('master') ?? [client]) {
        for await (const keys of scan((words) => call(node, words), added + prefix))
          yield keys.map((key) => key.slice(added.length));
      }
    },
    close: async () => client.disconnect(),
  };
}

function ofNode(client: NodeClient, listener: RedisListener): RedisConnection {
  const report = (error: unknown): void => listener.trouble(reasonOf(error));
  client.on('error', report);
  client.on('ready', () => listener.invalidations.lost());
  if (!client.isOpen) client.connect().catch(report);
  const send = afterHandshake(client, (words) => client.sendCommand(words, replies));
  return {
    tracking: null,
    reconnect() {
      if (!client.isReady) return;
      client.destroy();
      client.connect().catch(report);
    },
    send: (_, __, words) => send(words),
    // Its reconnect strategy may have given up.
    ping: () => (client.isOpen ? send(['PING']) : client.connect()),
    keys: (prefix) => scan(send, prefix),
    close: async () => client.destroy(),
  };
}
