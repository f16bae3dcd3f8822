import { setTimeout as sleep } from 'node:timers/promises';
import type { RepositoryAddress, RepositoryHost } from '@limpet/core';
import { reasonOf } from '../repository/store-errors.ts';
import { connectMs, LivenessProbes, silentMs } from '../repository/store-health.ts';
import { type CommonClientOptions, connectServer, type RedisLibrary, stayConnected } from './redis-client.ts';
import type { RedisConnection, RedisListener } from './redis-contract.ts';
import { fieldOf } from './redis-tracking.ts';

/** Sentinels announce a new master. They are also asked this often, in case that message is missed. */
const askEveryMs = 1_000;

const loginRefused =
  'the Sentinels refuse the login; if they have their own, add &sentinelUsername= and &sentinelPassword= to the URL';

/** A Sentinel without a password accepts any password for its default user, but no other user name. */
function sentinelLoginOf({ sentinelLogin, username, password }: RepositoryAddress): object {
  return sentinelLogin ?? ((username ?? 'default') === 'default' && password !== null ? { password } : {});
}

interface Sentinel {
  /** Why it has not answered the last question; null if it has, or if none is over yet. */
  fault: string | null;
  /** The other Sentinels that it knows. */
  peers: readonly RepositoryHost[];
  ask(): void;
  close(): Promise<void>;
}

const addressOf = ({ host, port }: RepositoryHost): string => `${host}:${port}`;
const hostOf = (reply: unknown): RepositoryHost => ({
  host: fieldOf(reply, 'ip') ?? '',
  port: Number(fieldOf(reply, 'port')),
});

/**
 * Connects to the master that Sentinels name. The library's own client makes commands wait for them. Here each is asked by itself, and the
 * connection to the master lasts until one of them names another.
 */
export function connectSentinels(
  library: RedisLibrary,
  place: RepositoryAddress,
  name: string,
  shared: CommonClientOptions,
  { trouble, invalidations }: RedisListener,
): RedisConnection {
  const sentinels = new Map<string, Sentinel>();
  const probes = new LivenessProbes();
  let master: { address: string; epoch: number; connection: ReturnType<typeof connectServer> } | null = null;
  let isClosed = false;
  const { promise: found, resolve: markFound } = Promise.withResolvers<void>();

  function follow(reply: unknown): void {
    // The Sentinel that leads a failover shows the new epoch with the old address until it is done.
    if (isClosed || fieldOf(reply, 'flags')?.includes('failover_in_progress')) return;
    const [host, epoch] = [hostOf(reply), Number(fieldOf(reply, 'config-epoch'))];
    if (master?.address === addressOf(host)) master.epoch = Math.max(master.epoch, epoch);
    // A lower epoch is that of a Sentinel that has missed a failover, or of Sentinels that were set up anew.
    else if (master === null || epoch > master.epoch || (!master.connection.isReady && !isNamed(master.address))) {
      master?.connection.close().catch(() => {});
      invalidations.lost();
      master = {
        address: addressOf(host),
        epoch,
        connection: connectServer(library, host, place.database, shared, true),
      };
      markFound();
    }
  }

  const named = new Map<Sentinel, string>();
  const isNamed = (address: string): boolean => [...named.values()].includes(address);

  function fail(sentinel: Sentinel, error: unknown): void {
    const why = reasonOf(error);
    const [code] = /\b(?:NOAUTH|WRONGPASS)\b/.exec(why) ?? [];
    sentinel.fault = code === undefined ? why : `${code} ${loginRefused}`;
    named.delete(sentinel);
    if (!isClosed && [...sentinels.values()].every(({ fault }) => fault !== null))
      trouble(
        `${sentinel.fault} (no Sentinel names a master${master === null ? '' : `, so ${master.address} stays in use`})`,
      );
  }

  function watch(host: RepositoryHost): Sentinel {
    const client = library.createClient({
      ...sentinelLoginOf(place),
      socket: shared.socketTo(host),
      disableOfflineQueue: true,
    });
    const { renew, close } = stayConnected(client, (error) => fail(sentinel, error));
    const question = async (): Promise<void> => {
      const reply = await client.sendCommand(['SENTINEL', 'MASTER', name], shared.replies);
      sentinel.fault = null;
      named.set(sentinel, addressOf(hostOf(reply)));
      follow(reply);
      sentinel.peers = (await client.sendCommand<unknown[]>(['SENTINEL', 'SENTINELS', name], shared.replies)).map(
        hostOf,
      );
    };
    const ask = (): void => {
      if (client.isReady)
        probes.ask(addressOf(host), question, silentMs, renew).catch((error) => fail(sentinel, error));
    };
    const sentinel: Sentinel = { fault: null, peers: [], ask, close };
    client.on('ready', () => {
      ask();
      client.pSubscribe('+switch-master', ask).catch(() => {});
    });
    return sentinel;
  }

  /** Watches the Sentinels of the URL and those that they know. */
  function askAll(): void {
    const known = [...sentinels.values()];
    const answering = known.filter(({ fault }) => fault === null);
    const hosts = [...place.hosts, ...(answering.length > 0 ? answering : known).flatMap(({ peers }) => peers)];
    const wanted = new Map(hosts.map((host) => [addressOf(host), host]));
    for (const [address, sentinel] of sentinels) {
      if (wanted.has(address) || sentinel.fault === null) sentinel.ask();
      else if (sentinels.delete(address)) sentinel.close().catch(() => {});
    }
    for (const [address, host] of wanted) if (!sentinels.has(address)) sentinels.set(address, watch(host));
  }
  askAll();
  const timer = setInterval(askAll, askEveryMs).unref();

  async function firstMaster(): Promise<RedisConnection> {
    await Promise.race([found, sleep(connectMs / 4, undefined, { ref: false })]);
    if (master === null) throw new Error('no Sentinel has named a master yet');
    return master.connection;
  }

  return {
    tracking: { isCluster: false, servers: () => master?.connection.tracking?.servers() ?? [] },
    reconnect() {
      askAll();
      master?.connection.reconnect?.();
    },
    send: async (...words) => (master?.connection ?? (await firstMaster())).send(...words),
    ping: async () => (master?.connection ?? (await firstMaster())).ping(),
    async *keys(prefix) {
      yield* (master?.connection ?? (await firstMaster())).keys(prefix);
    },
    async close() {
      isClosed = true;
      clearInterval(timer);
      await Promise.allSettled([master?.connection, ...sentinels.values()].map((one) => one?.close()));
    },
  };
}
