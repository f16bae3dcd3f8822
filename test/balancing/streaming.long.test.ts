import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { drain, openStream, upload } from '../support/streams.ts';

test('delivers an upload and a download of 200 MB whole', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const at = (path: string): URL => new URL(path, cluster.url);
  expect(await upload(at('/upload'), 200)).toEqual({ bytes: 200 * 2 ** 20 });
  expect(await drain(await openStream(at('/stream?mb=200')))).toBe(200 * 2 ** 20);
});

test('responds to a long poll after 30 s of silence, and keeps its write', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const client = new Client(cluster.url);
  await client.post('/api/counter');
  const response = await client.get('/long-poll?ms=30000', { timeoutMs: 45_000 });
  expect(response.json().polls).toBe(1);
  client.close();
});
