import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';

const app = fileURLToPath(new URL('../apps/two-cookies.mjs', import.meta.url));

test('uses the live one of two session cookies with one name, whatever their order and their nodes', async () => {
  const cluster = await startCluster({ app, nodes: 2 });
  for (const layer of ['limpet', 'express-session']) {
    const ask = (path: string, cookie = '', method = 'POST') =>
      fetchOnce(`${cluster.url}/${layer}${path}`, { method, ...(cookie && { headers: { cookie } }) });
    const signIn = async (path: string) => {
      const { body: node, headers } = await ask(path);
      return { node, cookie: headers['set-cookie']?.[0]?.split(';')[0] ?? '' };
    };
    let apart = 0;
    for (let user = 0; user < 8 || (apart === 0 && user < 45); user++) {
      const [old, fresh] = [await signIn('/old'), await signIn('/new')];
      if (old.node !== fresh.node) apart += 1;
      const both = `${old.cookie}; ${fresh.cookie}`;
      // Both live: the first, as ever.
      expect((await ask('/', both, 'GET')).body).toBe('/old');
      await ask('/out', old.cookie);
      expect((await ask('/', both, 'GET')).body).toBe('/new');
      expect((await ask('/', `${fresh.cookie}; ${old.cookie}`, 'GET')).body).toBe('/new');
      await ask('/out', fresh.cookie);
      expect((await ask('/', both, 'GET')).body).toBe('nobody');
    }
    expect(apart).toBeGreaterThan(0);
  }
});
