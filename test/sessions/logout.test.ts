import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client, type TestResponse } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ nodes: 2 });
});
afterAll(() => endClusters());

async function signedIn(name: string): Promise<Client> {
  const client = new Client(cluster.url);
  expect((await client.post('/login', name)).status).toBe(200);
  expect((await client.get('/api/me')).json().name).toBe(name);
  return client;
}

/** Signs out while a request for `path` is held in its handler, and returns the response to that request. */
async function signOutDuring(client: Client, path: string): Promise<TestResponse> {
  const cookie = client.cookieHeader;
  const older = client.get(path);
  await waitUntil(async () => (await client.get('/waiting')).json().waiting, { what: 'the older request to wait' });
  await client.post('/logout');
  // The old cookie leads to the node that holds the request.
  await client.post('/go', '', { headers: { cookie } });
  return older;
}

describe('a sign-out', () => {
  test('holds when an older request that only reads finishes afterwards', async () => {
    const client = await signedIn('user one');
    const cookie = client.cookieHeader;
    await signOutDuring(client, '/held');
    const again = await new Client(cluster.url).get('/api/me', { headers: { cookie } });
    expect(again.status).toBe(200);
    expect(again.json().name).toBe(null);
    client.close();
  });

  test('holds when an older request writes afterwards, which gets 409', async () => {
    const client = await signedIn('user two');
    const cookie = client.cookieHeader;
    const late = await signOutDuring(client, '/held?write');
    expect([late.status, late.outcome]).toEqual([409, 'gone']);
    const again = await new Client(cluster.url).get('/api/me', { headers: { cookie } });
    expect(again.json().name).toBe(null);
    client.close();
  });
});

describe('a sign-in', () => {
  test('changes the id and ends the old one at once', async () => {
    const client = new Client(cluster.url);
    await client.post('/api/counter');
    const old = client.cookieHeader;
    await client.post('/login', 'user three');
    expect(client.cookieHeader).not.toBe(old);
    const response = await new Client(cluster.url).get('/api/me', { headers: { cookie: old } });
    expect(response.json()).toMatchObject({ name: null, count: 0 });
    client.close();
  });
});

describe('an acknowledged sign-out', () => {
  test('survives the kill of its node', async () => {
    const client = await signedIn('user four');
    const cookie = client.cookieHeader;
    const node = String((await client.get('/api/me')).json().node);
    await client.post('/logout');
    await cluster.kill(node);
    const again = await new Client(cluster.url).get('/api/me', { headers: { cookie } });
    expect(again.json().name).toBe(null);
    await cluster.settled();
    client.close();
  });
});

describe('a request without a valid id', () => {
  test('gets no session and no error for a forged, garbled or foreign id', async () => {
    const client = await signedIn('user five');
    const id = client.cookies.get('JSESSIONID') ?? '';
    const flipped = (id.startsWith('A') ? 'B' : 'A') + id.slice(1);
    for (const wrong of [
      flipped,
      id.slice(1),
      `${id}A`,
      'x',
      '',
      'n1.abc',
      '"',
      '%00',
      'A'.repeat(40),
      'A'.repeat(4_000),
    ]) {
      const response = await new Client(cluster.url).get('/api/me', { headers: { cookie: `JSESSIONID=${wrong}` } });
      expect([wrong, response.status, response.json().name]).toEqual([wrong, 200, null]);
    }
    client.close();
  });

  test('creates no session if it uses none', async () => {
    const response = await new Client(cluster.url).get('/');
    expect(response.headers['set-cookie']).toBe(undefined);
    const reading = await new Client(cluster.url).get('/api/counter');
    expect(reading.headers['set-cookie']).toBe(undefined);
  });
});
