import { setTimeout as sleep } from 'node:timers/promises';
import type { RepositoryAddress } from '@limpet/core';
import { connectMs, LivenessProbes } from '../repository/liveness-probes.ts';
import { type CommonClientOptions, type RedisLibrary, reconnectMsMax, stayConnected } from './redis-client.ts';
import type { RedisConnection } from './redis-repository.ts';
import { scan } from './redis-scan.ts';

/** A member that has been away for so long may have a successor, in milliseconds. */
const refreshMs = 300;

/** Connects to a Cluster by node-redis: each session is at the master of its slot. */
export function connectCluster(
  library: RedisLibrary,
  { hosts }: RepositoryAddress,
  { socket, client: defaults, clientSideCache, replies, report }: CommonClientOptions,
): RedisConnection {
  const client = library.createCluster({
    // These are asked for the slots alone, and one that is silent must not be waited for.
    rootNodes: hosts.map((host) => ({ ...defaults, socket: { ...socket, ...host, socketTimeout: connectMs } })),
    defaults,
    // Else nobody would be served until every master is reached, for as long as one of them is dead.
    minimizeConnections: true,
    topologyRefreshOnReconnectionAttemptStrategy: refreshMs,
    clientSideCache,
  });
  const { renew, close } = stayConnected(client, report);
  client.on('node-error', report);
  const reach = client.nodeClient.bind(client);
  const reached = new Set<string>();
  let isLooking = false;

  /**
   * The library looks for the successor of a master whose connection it has lost, not of one that is silent, or was never reached.
   * Others are asked first: new connections disturb everybody.
   */
  const lookForSuccessor = async (address: string): Promise<void> => {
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
    if (!reached.has(addressOf(node))) void lookForSuccessor(addressOf(node));
  });

  const calls = new LivenessProbes();
  return {
    tracking: {
      isCluster: true,
      servers: () =>
        client.masters
          .filter((master) => master.client?.isReady)
          .map((master) => [master.address, async (words) => (await reach(master)).sendCommand(words, replies)]),
    },
    send: (key, isReadonly, words) => client.sendCommand(key, isReadonly, words, replies),
    // One that does not answer has its own sessions only.
    ping: () =>
      Promise.any(
        client.masters.map((master) => {
          const ask = async () => (await reach(master)).sendCommand(['PING']);
          return calls.ask(master.address, ask, connectMs, () => void lookForSuccessor(master.address));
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
