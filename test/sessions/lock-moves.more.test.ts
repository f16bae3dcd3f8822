import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startMemcached, startRedis, type TestServer } from '../../packages/session/testing/server.ts';
import { Client, fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster, startClusterForFile } from '../support/cluster.ts';
import { useRealTimes } from '../support/failure-times.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

useRealTimes();

const app = fileURLToPath(new URL('../apps/sessions/locked.mjs', import.meta.url));
/** Longer than a new primary waits for a request without a lock. */
const beyondHandoverMs = 2_500;

describe.each(['buddy', 'redis', 'memcached'] as const)('a lock with the store %s', (store) => {
  let server: TestServer | undefined;
  let cluster: SpawnedCluster;
  /** Shows when the sessions of n1 have moved. */
  let witness: Awaited<ReturnType<typeof userAtN1>>;
  beforeAll(async () => {
    if (store !== 'buddy') server = await (store === 'redis' ? startRedis() : startMemcached());
    const place = server === undefined ? store : `${store}://127.0.0.1:${server.port}`;
    cluster = await startClusterForFile({ app, nodes: 2, flags: ['--store', place, '--deadline', '60s'] });
    witness = await userAtN1();
  });
  afterAll(async () => {
    await cluster.stop();
    await server?.stop();
  });

  const fileOf = (name: string): string => join(cluster.folder, name);
  const runs = (): string => (existsSync(fileOf('runs')) ? readFileSync(fileOf('runs'), 'utf8') : '');
  const reached = (text: string) => waitUntil(() => runs().includes(text), { what: text });
  const letGo = (name: string): void => writeFileSync(fileOf(name), '');

  async function userAtN1() {
    for (let tries = 0; tries < 100; tries += 1) {
      const client = new Client(cluster.url);
      const { node } = (await client.get('/')).json();
      client.close();
      if (node !== 'n1') continue;
      const headers = { cookie: client.cookieHeader };
      const show = async () => (await fetchOnce(cluster.url, { headers })).json();
      const add = async (query: string): Promise<string> => {
        const response = await fetchOnce(`${cluster.url}/add?${query}`, { method: 'POST', headers });
        return response.status === 200 ? `count ${response.json().count}` : String(response.status);
      };
      return { show, add };
    }
    throw new Error('n1 gets no new sessions');
  }

  /** Runs `act` once the sessions of n1 have moved, and while its worker still runs. */
  async function duringDrain(act: () => Promise<void>): Promise<void> {
    const drained = operate(cluster, 'drain', 'n1');
    await waitUntil(async () => (await witness.show()).node === 'n2');
    await act();
    await drained;
    await operate(cluster, 'undrain', 'n1');
    await cluster.settled();
  }

  test('holds while its session moves, and the next request sees the change', async () => {
    const user = await userAtN1();
    const first = user.add('name=first&inside=end-first');
    await reached('begin first');
    await duringDrain(async () => {
      const second = user.add('name=second');
      await sleep(beyondHandoverMs);
      letGo('end-first');
      expect([await first, await second]).toEqual(['count 1', 'count 2']);
    });
    expect(runs().match(/^(begin|end) .*/gm)).toEqual(['begin first', 'end first', 'begin second', 'end second']);
  });

  test('lets a request in that reaches it at the old node, but never with outdated values', async () => {
    const [alone, overtaken] = [await userAtN1(), await userAtN1()];
    const late = [alone.add('name=alone&before=go-on'), overtaken.add('name=overtaken&before=go-on')];
    await reached('arrive alone');
    await reached('arrive overtaken');
    await duringDrain(async () => {
      expect(await overtaken.add('name=faster')).toBe('count 1');
      letGo('go-on');
      expect(await Promise.all(late)).toEqual(['count 1', store === 'buddy' ? '503' : 'count 2']);
    });
  });

  test('is free when its worker has been killed', async () => {
    const user = await userAtN1();
    const killed = user.add('name=killed&inside=never');
    await reached('begin killed');
    await cluster.kill('n1');
    expect([await killed, await user.add('name=next')]).toEqual(['502', 'count 1']);
  });
});

test('an app with a lock does not start with sealed cookies, and is told why', async () => {
  await expect(startCluster({ app, nodes: 1, flags: ['--store', 'sealed'] })).rejects.toThrow(
    /lock\(\) cannot hold, because each request brings its own copy/,
  );
});

test('an app with a lock does not start with --all-machines, and is told why', async () => {
  const flags = ['--store', 'redis://127.0.0.1:1', '--all-machines'];
  await expect(startCluster({ app, nodes: 1, flags })).rejects.toThrow(/lock\(\) cannot hold, because it covers one/);
});
