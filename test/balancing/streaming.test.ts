import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { drain, eventsOf, openStream } from '../support/streams.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  // More requests of one session at once than a balancer takes by itself.
  cluster = await startClusterForFile({ nodes: 2, balancers: 2 });
});
afterAll(() => endClusters());

const at = (path: string): URL => new URL(path, cluster.url);

describe('parallel requests of one session', () => {
  test('count to exactly 100 with 100 POSTs through two balancers', async () => {
    const client = new Client(cluster.url);
    await client.post('/append', 'first');
    const responses = await Promise.all(Array.from({ length: 100 }, () => client.post('/api/counter')));
    expect(responses.filter(({ status }) => status !== 200)).toEqual([]);
    const counts = responses.map((response) => Number(response.json().count)).sort((a, b) => a - b);
    expect(counts.at(-1)).toBe(100);
    expect((await client.get('/api/counter')).json().count).toBe(100);
    expect((await client.get('/list')).json().list).toEqual(['first']);
    client.close();
  });

  test('keep all 20 entries that they append to one list', async () => {
    const client = new Client(cluster.url);
    await client.post('/append', 'first');
    await Promise.all(Array.from({ length: 20 }, (_, i) => client.post('/append', `item ${i}`)));
    expect(new Set((await client.get('/list')).json<{ list: string[] }>().list).size).toBe(21);
    client.close();
  });
});

describe('a streamed response', () => {
  test('delivers an event that changes the session while it is still open', async () => {
    const client = new Client(cluster.url);
    await client.post('/api/counter');
    const events = eventsOf(await openStream(at('/sse'), { cookie: client.cookieHeader }));
    expect((await events.next()).value.data).toEqual({ opened: 1 });
    await client.post('/go');
    expect((await events.next()).value.data).toEqual({ events: 1 });
    expect((await client.get('/flushed')).json().events).toBe(1);
    await client.post('/go');
    expect((await events.next()).value.data).toEqual({ last: true });
    client.close();
  });

  test('sends the cookie of a new user with its head', async () => {
    const stream = await openStream(at('/sse?ms=10'));
    expect(stream.headers['set-cookie']?.[0]).toMatch(/^JSESSIONID=[\w-]{40}/);
    await drain(stream);
  });

  test('holds its body until a change made after the head is committed', async () => {
    const client = new Client(cluster.url);
    await client.post('/api/counter');
    // Resolves with the head: the body is written only after the request that follows.
    const stream = await openStream(at('/flush-early'), { cookie: client.cookieHeader });
    expect((await client.post('/go')).json().told).toBe(true);
    expect(await drain(stream)).toBe('flushed 1'.length);
    expect((await client.get('/flushed')).json().flushed).toBe(1);
    client.close();
  });
});
