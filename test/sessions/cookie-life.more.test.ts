import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { spanOf, waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/lives.mjs', import.meta.url));

const layers = ['limpet', 'express-session'];

/** `look` tells who is signed in. It sends the cookie by hand, because a browser would let it go by itself. */
async function signIn({ url }: SpawnedCluster, layer: string, query = '') {
  const { body: node, headers } = await fetchOnce(`${url}/in${query}`, { headers: { 'x-app': layer } });
  const cookie = headers['set-cookie']?.[0]?.split(';')[0] ?? '';
  return { node, look: async () => (await fetchOnce(url, { headers: { 'x-app': layer, cookie } })).body };
}

test('a maxAge below the idle limit ends its session', async () => {
  const cluster = await startCluster({ app, nodes: 1, flags: ['--idle', '1h'] });
  const expectEnd = async (layer: string): Promise<void> => {
    // On a busy machine the session may be over before the first look.
    const user = await waitUntil(async () => {
      const one = await signIn(cluster, layer);
      return (await one.look()) === 'mia' ? one : null;
    });
    // Each look prolongs the session by its maxAge of 900 ms.
    await expect.poll(() => spanOf(1_300).then(user?.look)).toBe('nobody');
  };
  await Promise.all(layers.map(expectEnd));
});

test('a maxAge above the idle limit keeps its session, also through a death, and a warning says what the absolute limit cuts', async () => {
  const cluster = await startCluster({ app, nodes: 2, flags: ['--idle', '1s', '--absolute', '1h'] });
  const users = await Promise.all(
    layers.flatMap((layer) => ['?ms=600000', '?ms=604800000'].map((query) => signIn(cluster, layer, query))),
  );
  for (const node of new Set(users.map((user) => user.node))) {
    await cluster.kill(node);
    await cluster.settled();
  }
  // The grace of a session after a death is a twentieth of the idle limit.
  await spanOf(1_200);
  expect(await Promise.all(users.map(({ look }) => look()))).toEqual(users.map(() => 'mia'));
  const written = () =>
    ['n1', 'n2'].map((node) => readFileSync(join(cluster.runDir, 'logs', `${node}.log`), 'utf8')).join('');
  await waitUntil(() => /maxAge of 168 h, and every session ends after 1 h/.test(written()), { what: 'the warning' });
});
