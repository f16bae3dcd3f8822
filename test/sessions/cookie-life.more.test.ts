import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { spanOf, waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/lives.mjs', import.meta.url));

test('life of a session: the maxAge of its cookie, below and above the idle limit, over a death too; what the absolute limit cuts is told', async () => {
  const flags = ['--idle', '1500ms', '--absolute', '1h'];
  const cluster = await startCluster({ app, nodes: 2, flags });
  for (const layer of ['limpet', 'express-session']) {
    const headers = { 'x-app': layer };
    // By hand: a browser would have let the cookie go by itself.
    const signIn = async (query: string) => {
      const { body: node, headers: told } = await fetchOnce(`${cluster.url}/in${query}`, { headers });
      return { node, cookie: told['set-cookie']?.[0]?.split(';')[0] ?? '' };
    };
    const look = async (cookie: string) => (await fetchOnce(cluster.url, { headers: { ...headers, cookie } })).body;
    const [long, week] = [await signIn('?ms=600000'), await signIn('?ms=604800000')];
    expect([await look(long.cookie), await look(week.cookie)]).toEqual(['mia', 'mia']);
    // On a busy machine the session may be over before the first look.
    const short = await waitUntil(async () => {
      const { cookie } = await signIn('');
      return (await look(cookie)) === 'mia' ? cookie : '';
    });
    await spanOf(1_300);
    expect(await look(short)).toBe('nobody');
    await cluster.kill(long.node);
    await cluster.settled();
    // The grace of a session after a death is a twentieth of the idle limit.
    await spanOf(1_700);
    expect([await look(long.cookie), await look(week.cookie)]).toEqual(['mia', 'mia']);
  }
  const written = () =>
    ['n1', 'n2'].map((node) => readFileSync(join(cluster.runDir, 'logs', `${node}.log`), 'utf8')).join('');
  await waitUntil(() => /maxAge of 168 h, and every session ends after 1 h/.test(written()), { what: 'the warning' });
});
