import { fileURLToPath } from 'node:url';
import { io, type Socket } from 'socket.io-client';
import { describe, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/sessions/socket-io.mjs', import.meta.url));

interface Guest {
  readonly client: Client;
  readonly socket: Socket;
  readonly node: string;
  readonly heard: string[];
}

/** A browser that has opened the page as `name`, and then its socket. */
async function connect(cluster: SpawnedCluster, name: string): Promise<Guest> {
  const client = new Client(cluster.url);
  const { node } = (await client.post(`/${name}`)).json<{ node: string }>();
  const socket = io(cluster.url, { extraHeaders: { cookie: client.cookieHeader }, transports: ['websocket'] });
  const heard: string[] = [];
  socket.on('said', (said) => heard.push(`${said.name}: ${said.text}`));
  const welcome = await new Promise((resolve) => socket.once('welcome', resolve));
  expect(welcome).toEqual({ node, name });
  return { client, socket, node, heard };
}

describe('socket.io on four nodes', () => {
  test('lets each client hear and count all others, and change its session', async () => {
    const cluster = await startCluster({ app });
    const guests = new Map<string, Guest>();
    for (let tries = 0; guests.size < 4 && tries < 100; tries += 1) {
      const guest = await connect(cluster, `guest${tries}`);
      if (guests.has(guest.node)) guest.socket.close();
      else guests.set(guest.node, guest);
    }
    const all = [...guests.values()];
    expect(all).toHaveLength(4);
    await waitUntil(async () => (await all[0]?.socket.emitWithAck('who')) === 4, { what: 'four sockets in the room' });

    for (const { socket } of all) expect(await socket.emitWithAck('say', 'hello')).toBe(1);
    for (const { heard } of all) await waitUntil(() => heard.length === 4, { what: 'four greetings' });
    expect(new Set(all.map(({ heard }) => [...heard].sort().join())).size).toBe(1);

    const [first] = all;
    await cluster.kill(first?.node ?? '');
    // What the socket has changed is there at the node that takes over.
    expect((await first?.client.get('/'))?.json()).toMatchObject({ said: 1 });
    for (const { client, socket } of all) {
      socket.close();
      client.close();
    }
  });
});
