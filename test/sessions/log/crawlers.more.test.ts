import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Client, fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';

const app = fileURLToPath(new URL('./token-app.mjs', import.meta.url));
const flags = ['--node-sessions', '20', '--absolute', '800h'];

/** Requests without a cookie, three times as many as there is room for. */
async function crawl({ url }: SpawnedCluster): Promise<void> {
  for (let left = 20; left > 0; left -= 1) {
    const responses = [
      await fetchOnce(url),
      await fetchOnce(url, { method: 'HEAD' }),
      await fetchOnce(`${url}/streamed`),
    ];
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
  }
}

test.each([
  ['of express-session', {}],
  ["that are Limpet's own", { OWN_SESSIONS: '1' }],
])(
  'crawlers lock no visitor out and sign no user out, also after a kill and a stop, with sessions %s',
  async (_, env) => {
    const first = await startCluster({ app, nodes: 1, flags, env });
    const newClient = () => new Client(first.url);
    const [returned, posted, renewed, crawler] = [newClient(), newClient(), newClient(), newClient()];
    for (const user of [returned, renewed]) await user.get('/');
    const tokens = [await returned.get('/'), await posted.post('/'), await renewed.get('/callback')].map(
      ({ body }) => body,
    );
    const crawlersToken = (await crawler.get('/')).body;
    await first.kill('n1');
    await first.settled();
    await crawl(first);
    await first.stop();

    const second = await startCluster({ app, nodes: 1, flags, env, folder: first.folder });
    await crawl(second);
    const tokenOf = async ({ cookieHeader: cookie }: Client) =>
      (await fetchOnce(second.url, { headers: { cookie } })).body;
    expect([await tokenOf(returned), await tokenOf(posted), await tokenOf(renewed)]).toEqual(tokens);
    expect(await tokenOf(crawler)).not.toBe(crawlersToken);
  },
);

test('keeps a session that the app has only read from its store', async () => {
  const cluster = await startCluster({ app, nodes: 1, flags });
  const user = new Client(cluster.url);
  const { body: token } = await user.get('/');
  const sid = /s%3A([^.]+)/.exec(user.cookieHeader)?.[1];
  expect((await fetchOnce(`${cluster.url}/peek?sid=${sid}`)).body).toBe(token);
  await crawl(cluster);
  expect((await user.get('/')).body).toBe(token);
});
