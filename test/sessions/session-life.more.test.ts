import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { spanOf } from '../support/wait-until.ts';

const idleMs = 6_000;
const absoluteMs = 15_000;
/** What a promoted node may grant beyond the idle limit. */
const graceMs = 5_000;

test('life of a session over a death: nobody is served past its idle limit and 5 s, nor past its absolute limit', async () => {
  const flags = ['--idle', `${idleMs}ms`, '--absolute', `${absoluteMs}ms`];
  const cluster = await startCluster({ nodes: 2, flags });
  const [busy, idle] = [new Client(cluster.url), new Client(cluster.url)];
  const beganAt = performance.now();
  const { node } = (await busy.post('/api/counter')).json();
  await idle.post('/api/counter');
  const leftAt = performance.now();
  let killed = false;
  let servedLast = 0;
  for (;;) {
    const askedAt = performance.now();
    const { count } = (await busy.get('/api/counter')).json();
    if (count !== 1) break;
    servedLast = askedAt - beganAt;
    if (!killed && servedLast > idleMs / 2) {
      await cluster.kill(String(node));
      killed = true;
    }
    await spanOf(250);
  }
  // Used all the time it lives on beyond the idle limit, on the other node, and ends when its time is over.
  expect(killed).toBe(true);
  expect(servedLast).toBeGreaterThan(idleMs + graceMs);
  expect(servedLast).toBeLessThan(leftAt - beganAt + absoluteMs);
  expect(performance.now() - leftAt).toBeGreaterThan(idleMs + graceMs);
  expect((await idle.get('/api/counter')).json().count).toBe(0);
});
