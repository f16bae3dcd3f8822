import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { startCluster } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';
import { block, busyApp, seenOf, sendAlone, times, untilInFlight } from './busy.ts';

test('paces the requests for an app that falls behind with its queries while clients give up, and refuses none', async () => {
  const cluster = await startCluster({ app: busyApp, nodes: 1 });
  /** Resolves with the status of the response. */
  async function get(path: string): Promise<string | undefined> {
    const socket = await sendAlone(cluster, `GET ${path}`);
    const [head] = await once(socket, 'data');
    socket.destroy();
    return String(head).split(' ')[1];
  }

  /** The app responds to 300 queries in 1.5 s. Returns when it began to respond. */
  async function fallBehind(name: string): Promise<number> {
    const queries = times(300, () => get(`/query?name=${name}`));
    await waitUntil(async () => (await seenOf(cluster, name)).length === 300, { what: 'the app to have all queries' });
    const unblock = await block(cluster, get);
    const leaving = await Promise.all(times(150, () => sendAlone(cluster, 'GET /poll')));
    await untilInFlight(cluster, 451);
    await sleep(1_500);
    for (const socket of leaving) socket.resetAndDestroy();
    await untilInFlight(cluster, 301);
    const unblockedAtMs = performance.now();
    await Promise.all([unblock(), ...queries]);
    return unblockedAtMs;
  }

  await fallBehind('first');
  const fromMs = await fallBehind('second');
  // Its connection is accepted behind the queue's ping, whose end starts the limit.
  const webSocket = new WebSocket(cluster.url.replace('http', 'ws'));
  await once(webSocket, 'open');
  webSocket.terminate();
  const statuses = await Promise.all(times(700, () => get('/wait?ms=0')));
  expect(new Set(statuses)).toEqual(new Set(['200']));
  // The limit begins at 200 a second at most. A slow machine only adds to this time.
  expect(performance.now() - fromMs).toBeGreaterThan(2_500);
});
