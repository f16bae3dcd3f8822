import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { useRealTimes } from '../../support/failure-times.ts';

useRealTimes();

const folder = mkdtempSync(join(tmpdir(), 'limpet-retry-'));
let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({
    flags: ['--replayable', 'POST /declared/*', '--replayable', 'POST /stop-once', '--deadline', '60s'],
  });
});
afterAll(async () => {
  await endClusters();
  rmSync(folder, { recursive: true, force: true });
});

/** A client with one addition made, and where it lives. */
async function counted(): Promise<Client> {
  const client = new Client(cluster.url);
  expect((await client.post('/api/counter')).json().count).toBe(1);
  return client;
}

const countOf = async (client: Client) => (await client.get('/api/counter')).json().count;

test('a POST gets 502 unknown without Retry-After, and is not retried, if its worker dies before the commit', async () => {
  await cluster.settled();
  const client = await counted();
  const response = await client.post('/die');
  expect([response.status, response.outcome, response.headers['retry-after']]).toEqual([502, 'unknown', undefined]);
  expect(await countOf(client)).toBe(1);
  client.close();
});

test('a POST gets 502 executed without Retry-After, and is not retried, if its worker dies after the commit', async () => {
  await cluster.settled();
  const client = await counted();
  const response = await client.post('/commit-and-die');
  expect([response.status, response.outcome, response.headers['retry-after']]).toEqual([502, 'executed', undefined]);
  expect(await countOf(client)).toBe(2);
  client.close();
});

test('a GET that writes is retried and counts once if its worker dies before the commit', async () => {
  await cluster.settled();
  const client = await counted();
  const response = await client.get(`/die-once?flag=${encodeURIComponent(join(folder, 'died'))}`);
  expect([response.status, response.json().count]).toEqual([200, 2]);
  expect(await countOf(client)).toBe(2);
  client.close();
});

let flags = 0;
/** The path of a handler that lets only its first attempt die. */
function dieOnce(path: string): string {
  flags += 1;
  return `${path}?flag=${encodeURIComponent(join(folder, `first-${flags}`))}`;
}

test('a POST with a key gets unknown if its worker dies before the commit, and its repetitions count once', async () => {
  await cluster.settled();
  const client = await counted();
  const path = dieOnce('/die-once');
  const headers = { 'idempotency-key': '"first order"' };
  expect(await client.post(path, '', { headers })).toMatchObject({ status: 502, outcome: 'unknown' });
  const response = await client.post(path, '', { headers });
  expect([response.status, response.json().count]).toEqual([200, 2]);
  const again = await client.post(path, '', { headers });
  expect([again.status, again.headers.date, again.body]).toEqual([200, response.headers.date, response.body]);
  expect(await countOf(client)).toBe(2);
  client.close();
});

test('a POST with a key gets executed at each repetition if its worker dies between commit and response', async () => {
  await cluster.settled();
  const client = await counted();
  for (let attempt = 0; attempt < 3; attempt += 1) {
    const response = await client.post('/commit-and-die', '', { headers: { 'idempotency-key': 'second-order' } });
    expect([response.status, response.outcome, response.headers['retry-after']]).toEqual([502, 'executed', undefined]);
  }
  expect(await countOf(client)).toBe(2);
  client.close();
});

test('a POST with a key and no session gets unknown if its worker dies', async () => {
  await cluster.settled();
  const client = new Client(cluster.url);
  const response = await client.post(dieOnce('/die-once'), '', { headers: { 'idempotency-key': 'third-order' } });
  expect([response.status, response.outcome]).toEqual([502, 'unknown']);
  client.close();
});

test('a POST to a replayable route is retried and counts once if its worker dies before the commit', async () => {
  await cluster.settled();
  const client = await counted();
  const response = await client.post(dieOnce('/declared/die-once'));
  expect([response.status, response.json().count]).toEqual([200, 2]);
  expect(await countOf(client)).toBe(2);
  client.close();
});

test('a POST to a replayable route is retried and counts once if its worker is stopped and replaced', async () => {
  await cluster.settled();
  const client = await counted();
  const response = await client.post(dieOnce('/stop-once'));
  expect([response.status, response.json().count]).toEqual([200, 2]);
  expect(await countOf(client)).toBe(2);
  client.close();
});

test('a POST without a session gets 502 unknown if its worker dies', async () => {
  await cluster.settled();
  const client = new Client(cluster.url);
  const response = await client.post('/die');
  expect([response.status, response.outcome]).toEqual([502, 'unknown']);
  client.close();
});
