import { fileURLToPath } from 'node:url';
import { io, type Socket } from 'socket.io-client';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/sessions/socket-io-recovery.mjs', import.meta.url));
const next = (socket: Socket, event: string): Promise<unknown> => new Promise((resolve) => socket.once(event, resolve));

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ app, nodes: 2, flags: ['--drain-time', '2s'] });
});
afterAll(endClusters);

const say = (text: string): Promise<Response> => fetch(new URL(`/say/${text}`, cluster.url));

/** Connects a client that reconnects only when the test says so. */
async function connect(transport: string, auth = {}) {
  await cluster.settled();
  const socket = io(cluster.url, { transports: [transport], reconnection: false, forceNew: true, auth });
  onTestFinished(() => void socket.close());
  const lines: string[] = [];
  socket.on('line', (text) => lines.push(text));
  await waitUntil(async () => (await socket.emitWithAck('peers')) === 1, { what: 'the link between the nodes' });
  const { id } = socket;
  const pid: number = await socket.emitWithAck('enter', 'kitchen', 'Ada');
  const expectRecovered = async (...expected: string[]): Promise<void> => {
    await next(socket.connect(), 'connect');
    expect([socket.recovered, socket.id]).toEqual([true, id]);
    const guest = { name: 'Ada', since: new Date(0).toISOString() };
    expect(await socket.emitWithAck('who')).toMatchObject({ rooms: [id, 'kitchen'], data: { guest } });
    await say('last');
    await waitUntil(() => lines.includes('last'));
    expect(lines).toEqual([...expected, 'last']);
  };
  return { socket, pid, lines, expectRecovered };
}

async function kill(socket: Socket, pid: number): Promise<void> {
  process.kill(pid, 'SIGKILL');
  await next(socket, 'disconnect');
  await waitUntil(async () => (await cluster.status()).nodes.every((node) => node.pid !== pid));
}

describe('socket.io with connection state recovery', () => {
  test.each(['websocket', 'polling'])(
    'recovers over %s when the worker is killed right after its reply',
    async (transport) => {
      const { socket, pid, expectRecovered } = await connect(transport);
      await kill(socket, pid);
      for (const text of ['1', '2', '3']) await say(text);
      await expectRecovered('1', '2', '3');
    },
  );

  test('recovers at a node that started after the kill, with the events of nodes that have ended since', async () => {
    const { socket, pid, lines, expectRecovered } = await connect('websocket', { isSlow: true });
    await say('1');
    await waitUntil(() => lines.length === 1);
    await kill(socket, pid);
    await say('2');
    await cluster.settled();
    await operate(cluster, 'restart');
    await say('3');
    await expectRecovered('1', '2', '3', 'during the middleware');
  });

  test('recovers at either node when only the client has noticed that its connection broke', async () => {
    const { socket, pid, lines, expectRecovered } = await connect('websocket');
    const moves = new Set<boolean>();
    let last = pid;
    for (let round = 0; round < 50 && moves.size < 2; round += 1) {
      // A socket goes to the less busy node, so without others it would never return to the one that has its old connection.
      if (round > 0) await connect('websocket');
      // The server sees an open connection on which nothing arrives.
      const { transport } = socket.io.engine;
      const { ws } = transport as unknown as { readonly ws: { terminate(): void } };
      onTestFinished(() => ws.terminate());
      Object.assign(transport, { doClose: () => {} }).close();
      await say('missed');
      await expectRecovered('missed');
      lines.length = 0;
      const now: number = (await socket.emitWithAck('who')).pid;
      moves.add(now !== last);
      last = now;
    }
    expect(moves).toEqual(new Set([true, false]));
  });

  test('does not recover a socket that the app has disconnected', async () => {
    const { socket, pid } = await connect('websocket');
    const { id } = socket;
    await next(socket.emit('kick'), 'disconnect');
    process.kill(pid, 'SIGKILL');
    await waitUntil(async () => (await cluster.status()).nodes.every((node) => node.pid !== pid));
    await next(socket.connect(), 'connect');
    expect([socket.recovered, socket.id === id]).toEqual([false, false]);
  });
});
