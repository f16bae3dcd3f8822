import { setTimeout as sleep } from 'node:timers/promises';
import type { RepositoryAddress } from '@limpet/core';
import { reasonOf } from '../repository/store-errors.ts';
import { connectMs, LivenessProbes, silentMs } from '../repository/store-health.ts';
import { type CommonClientOptions, type RedisLibrary, reconnectMsMax, scan, stayConnected } from './redis-client.ts';
import type { RedisConnection } from './redis-contract.ts';

/** After a master has been unreachable for this long, the library checks for a failover. */
const refreshMs = 300;
/** The library sends these commands to a random master or to all, whatever key is given, and would wait for a dead one. */
const keyless = new Set(['TIME', 'INFO']);

/** Connects to a Redis Cluster with node-redis. */
export function connectCluster(
  library: RedisLibrary,
  { hosts }: RepositoryAddress,
  { socketTo, client: defaults, clientSideCache, replies, report }: CommonClientOptions,
): RedisConnection {
  const client = library.createCluster({
    // Root nodes only provide the slot map, so an unresponsive one gets a short timeout.
    rootNodes: hosts.map((host) => ({ ...defaults, socket: { ...socketTo(host), socketTimeout: connectMs } })),
    defaults,
    nodeAddressMap(address) {
      const at = address.lastIndexOf(':');
      return socketTo({ host: address.slice(0, at), port: Number(address.slice(at + 1)) });
    },
    // Otherwise the client would wait for every master, and one dead master would block all sessions.
    minimizeConnections: true,
    topologyRefreshOnReconnectionAttemptStrategy: refreshMs,
    clientSideCache,
  });
  const { renew, close } = stayConnected(client, (error) => {
    // Each root node has given its own reason, which this one would replace in the status.
    if (!/^All the root nodes/.test(reasonOf(error))) report(error);
  });
  client.on('node-error', report);
  const reach = client.nodeClient.bind(client);
  const reached = new Set<string>();
  let isLooking = false;

  /**
   * The library checks for a failover after a lost connection, but not for a master that hangs or was never reached. The other masters are
   * asked first, because reconnecting disturbs all requests.
   */
  const findSuccessor = async (address: string): Promise<void> => {
    if (isLooking) return;
    isLooking = true;
    const others = client.masters.filter((master) => master.address !== address && reached.has(master.address));
    const slots = await Promise.race([
      Promise.any(others.map(async (master) => (await reach(master)).clusterSlots())).catch(() => null),
      sleep(connectMs, null, { ref: false }),
    ]);
    if (slots === null || !slots.some(({ master }) => addressOf(master) === address)) renew();
    await sleep(reconnectMsMax, undefined, { ref: false });
    isLooking = false;
  };
  client.on('node-ready', (node: Address) => void reached.add(addressOf(node)));
  client.on('node-disconnect', (node: Address) => void reached.delete(addressOf(node)));
  client.on('node-reconnecting', (node: Address) => {
    if (!reached.has(addressOf(node))) void findSuccessor(addressOf(node));
  });

  const askAnyMaster = (words: Parameters<RedisConnection['send']>[2]): Promise<unknown> =>
    Promise.any(client.masters.map(async (master) => (await reach(master)).sendCommand(words, replies))).catch(
      (error: AggregateError) => Promise.reject(error.errors[0] ?? error),
    );

  const calls = new LivenessProbes();
  return {
    tracking: {
      isCluster: true,
      servers: () =>
        client.masters
          .filter((master) => master.client?.isReady)
          .map((master) => [master.address, async (words) => (await reach(master)).sendCommand(words, replies)]),
    },
    send: (key, isReadonly, words) =>
      keyless.has(String(words[0])) && client.isReady
        ? askAnyMaster(words)
        : client.sendCommand(key, isReadonly, words, replies),
    // One reply is enough: an unresponsive master affects only its own sessions.
    ping: () =>
      Promise.any(
        client.masters.map((master) => {
          const ask = async () => (await reach(master)).sendCommand(['PING']);
          let waitedMs = 0;
          return calls.ask(master.address, ask, connectMs, () => {
            waitedMs += connectMs;
            // A master that keeps its slots may be well, and only this connection to it dead.
            if (waitedMs % silentMs !== 0) return void findSuccessor(master.address);
            report(`the master ${master.address} does not answer, so the connections are replaced`);
            renew();
          });
        }),
      ),
    async *keys(prefix) {
      for (const node of await Promise.all(client.masters.map(reach)))
        yield* scan((words) => node.sendCommand(words), prefix);
    },
    close,
  };
}

interface Address {
  readonly host: string;
  readonly port: number;
}

const addressOf = ({ host, port }: Address): string => `${host}:${port}`;
