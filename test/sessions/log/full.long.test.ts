import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { signOutApp, startOnSmallDisk } from './small-disk.ts';

test('serves reads and sign-outs on a file system that another program has filled, after each node has crashed', async () => {
  const { cluster, fill } = await startOnSmallDisk();
  const users = Array.from({ length: 20 }, () => new Client(cluster.url));
  for (const client of users) await client.post('/login', 'ada');
  fill();
  for (const node of ['n1', 'n2']) {
    await cluster.kill(node);
    await cluster.settled();
    for (const client of users) expect((await client.get('/api/me')).json().name).toBe('ada');
  }
  for (const client of users) expect((await client.post('/logout')).status).toBe(200);
});

test('a client that signs out again and again on a full file system leaves the room for the sign-outs of others', async () => {
  const { cluster, fill } = await startOnSmallDisk({ app: signOutApp });
  const [repeater, ...users] = Array.from({ length: 21 }, () => new Client(cluster.url)) as [Client, ...Client[]];
  for (const client of [repeater, ...users]) await client.post('/login');
  fill();
  await waitUntil(async () => (await repeater.post('/count')).status === 503, { what: 'a refused change' });
  for (let count = 0; count < 400; count += 1) expect((await repeater.post('/logout')).status).toBe(200);
  for (const client of users) {
    const headers = { cookie: client.cookieHeader };
    expect((await client.post('/logout')).status).toBe(200);
    expect((await client.get('/me', { headers })).json().user).toBe(null);
  }
});
