import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';

const app = fileURLToPath(new URL('../apps/shared-caches.mjs', import.meta.url));

test('makes a public response private if it sets the session cookie, and leaves later ones public', async () => {
  const cluster = await startCluster({ app, nodes: 2 });
  for (const layer of ['limpet', 'express-session']) {
    const ask = async (user: Client, path: string) => {
      const { headers, body } = await user.get(path, { headers: { 'x-app': layer } });
      const { 'set-cookie': cookies = [], 'cache-control': control, 'cdn-cache-control': own = null } = headers;
      return [body, cookies.length, control, own];
    };
    const visitor = new Client(cluster.url);
    expect(await ask(visitor, '/logo')).toEqual(['logo', 1, 'private, max-age=3600', null]);
    const cookie = visitor.cookieHeader;
    // Nothing of theirs is in these, not even where each answer gives the cookie again.
    expect(await ask(visitor, '/logo')).toEqual(['logo', 0, 'public, max-age=3600', 'max-age=600']);
    expect(await ask(visitor, '/raw')).toEqual(['raw', 0, 's-maxage=60, max-age=5', null]);
    expect(visitor.cookieHeader).toBe(cookie);
    expect(await ask(new Client(cluster.url), '/raw')).toEqual(['raw', 1, 'private, max-age=5', null]);
    // A kept answer that takes the cookie away would sign out everybody.
    if (layer === 'limpet') expect(await ask(visitor, '/sign-out')).toEqual(['out', 1, 'private', null]);
  }
});
