import { fileURLToPath } from 'node:url';
import { io, type Socket } from 'socket.io-client';
import { expect, onTestFinished, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/sessions/socket-io-rooms.mjs', import.meta.url));
const next = (socket: Socket, event: string): Promise<unknown> => new Promise((resolve) => socket.once(event, resolve));

test('completes requests in a dynamic namespace that two of three nodes have, and recovers a socket on the third', async () => {
  const cluster = await startCluster({ app, nodes: 3 });
  const cookies = new Map<string, string>();
  while (cookies.size < 3) {
    const client = new Client(cluster.url);
    cookies.set((await client.get('/')).json<{ node: string }>().node, client.cookieHeader);
    client.close();
  }
  const headersFor = (node: string) => ({ cookie: cookies.get(node) ?? '' });
  const connect = async (node: string): Promise<Socket> => {
    const options = { extraHeaders: headersFor(node), transports: ['websocket'], reconnection: false, forceNew: true };
    const socket = io(new URL('/room-1', cluster.url).href, options).on('vote', (reply) => reply('yes'));
    onTestFinished(() => void socket.close());
    expect(await next(socket, 'welcome')).toMatchObject({ node });
    await waitUntil(async () => (await socket.emitWithAck('peers')) === 2, { what: 'the links between the nodes' });
    return socket;
  };
  const [ada, bob] = [await connect('n1'), await connect('n2')];
  expect(await ada.emitWithAck('count')).toBe(2);
  expect(await ada.emitWithAck('where')).toEqual(['n2']);
  expect(await ada.emitWithAck('poll')).toEqual(['yes', 'yes']);

  const { id } = bob;
  const heard: string[] = [];
  bob.on('said', (text) => heard.push(text));
  ada.emit('say', 'before');
  await next(bob, 'said');
  for (const node of ['n2', 'n3']) {
    bob.io.engine.close();
    await waitUntil(async () => (await ada.emitWithAck('count')) === 1, { what: 'the disconnect' });
    await ada.emit('say', `missed before ${node}`).emitWithAck('count');
    bob.io.opts.extraHeaders = headersFor(node);
    expect(await next(bob.connect(), 'welcome')).toEqual({ node, firstNode: 'n2' });
    expect([bob.recovered, bob.id]).toEqual([true, id]);
  }
  ada.emit('say', 'after');
  await next(bob, 'said');
  expect(heard).toEqual(['before', 'missed before n2', 'missed before n3', 'after']);
});
