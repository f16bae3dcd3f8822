import { connect } from 'node:net';
import { clientLimitsDefault } from '@limpet/config';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { clientIdleMs, tunnelHalfClosedMs } from '../../packages/balancer/src/limits/limits.ts';
import { Rig, until } from '../http/rig/rig.ts';
import { ended, opened, openTunnel } from '../http/rig/upgrades.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';

/** What the clocks of connections and tunnels do, on the real one: all of them wait at the same time. */

let rig: Rig;
let cluster: SpawnedCluster;
beforeAll(async () => {
  rig = await Rig.start();
  cluster = await startClusterForFile({ nodes: 2, balancers: 2 });
});
afterAll(async () => {
  endClusters();
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const since = (from: number): number => performance.now() - from;
const passed = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

test.concurrent('keeps a hundred tunnels that are idle for longer than any limit of a connection', async () => {
  const { headTimeMs, firstByteMs, writeStallMs } = clientLimitsDefault;
  const idleMs = Math.max(clientIdleMs, tunnelHalfClosedMs, headTimeMs, firstByteMs, writeStallMs) + 10_000;
  const tunnels = await Promise.all(Array.from({ length: 100 }, () => openOne()));
  await passed(idleMs);
  for (const [at, { client, worker }] of tunnels.entries()) {
    client.send(`ping ${at}`);
    worker.send(`news ${at}`);
  }
  await until(() =>
    tunnels.every(({ client, worker }, at) => worker.rest === `ping ${at}` && client.text === `${opened}news ${at}`),
  );
  expect(tunnels.filter(({ client, worker }) => client.isClosed || worker.isClosed)).toEqual([]);
});

test.concurrent.each(['client', 'worker'] as const)(
  'keeps a tunnel that the %s has half-closed while the other side sends, and closes it after a silence',
  async (first) => {
    const { client, worker } = await openOne();
    const [one, other] = first === 'client' ? [client, worker] : [worker, client];
    one.socket.end();
    await ended(other);
    // Longer than the limit in all, never silent as long.
    for (let round = 0; round < 4; round++) {
      await passed(tunnelHalfClosedMs / 3);
      other.send('.');
    }
    const spokeAt = performance.now();
    const arrived = (): string => (first === 'client' ? client.text.slice(opened.length) : worker.rest);
    await until(() => arrived() === '....');
    await until(() => client.isClosed || worker.isClosed);
    expect(since(spokeAt)).toBeGreaterThan(tunnelHalfClosedMs - 1_000);
    one.socket.destroy();
    other.socket.destroy();
  },
  150_000,
);

/** One after the other: each takes the worker's script for itself. */
let opening: Promise<unknown> = Promise.resolve();
function openOne(): ReturnType<typeof openTunnel> {
  const tunnel = opening.then(() => openTunnel(rig));
  opening = tunnel;
  return tunnel;
}

/** Balancers in front keep idle connections for 60 s, and send on them as long as they do. */
const keptIdleMs = 65_000;

test.concurrent('serves all of 100 connections after they were idle for 65 s', async () => {
  const port = Number(new URL(cluster.url).port);
  const clients = Array.from({ length: 100 }, () => {
    const client = { socket: connect(port, '127.0.0.1'), text: '', isClosed: false };
    client.socket
      .on('error', () => {})
      .on('close', () => {
        client.isClosed = true;
      });
    client.socket.on('data', (chunk) => {
      client.text += chunk.toString('latin1');
    });
    return client;
  });
  const responsesOf = ({ text }: (typeof clients)[number]): number => text.match(/HTTP\/1\.1 200 OK/g)?.length ?? 0;
  const askAll = async (responses: number): Promise<void> => {
    for (const { socket } of clients) socket.write('GET / HTTP/1.1\r\nHost: a\r\n\r\n');
    await until(() => clients.every((client) => client.isClosed || responsesOf(client) === responses));
  };
  await askAll(1);
  await passed(keptIdleMs);
  await askAll(2);
  expect(clients.map(responsesOf)).toEqual(clients.map(() => 2));
  for (const { socket } of clients) socket.destroy();
});
