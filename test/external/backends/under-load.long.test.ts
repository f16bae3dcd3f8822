import { afterEach, expect, test } from 'vitest';
import { endBackends } from '../../support/backends/backend.ts';
import { startNodeApps } from '../../support/backends/scripts.ts';
import { newClientAt, startInFront, withCookies } from '../../support/backends/users.ts';
import { Client } from '../../support/client.ts';
import { waitUntil } from '../../support/wait-until.ts';

afterEach(endBackends);

test('serves every page under load while one upstream after the other is killed and returns', async () => {
  const started = await startNodeApps(['n1', 'n2'], 'express-app.mjs');
  const cluster = await startInFront(started, ['--preset', 'express']);
  const responses = new Map<number, number>();
  let isOver = false;
  const users = Array.from({ length: 20 }, async () => {
    const client = new Client(cluster.url);
    while (!isOver) {
      const { status } = await client.get('/');
      responses.set(status, (responses.get(status) ?? 0) + 1);
    }
    client.close();
  });
  const goOn = (requests: number): Promise<unknown> => {
    const before = responses.get(200) ?? 0;
    return waitUntil(() => (responses.get(200) ?? 0) > before + requests, { what: 'the load to go on' });
  };
  for (const backend of started) {
    await goOn(500);
    backend.signal('SIGKILL');
    await goOn(500);
    await backend.restart();
    (await newClientAt(backend.name, () => withCookies(cluster.url))).close();
  }
  isOver = true;
  await Promise.all(users);
  expect([...responses.keys()]).toEqual([200]);
});
