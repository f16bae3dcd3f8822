import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';

const app = fileURLToPath(new URL('../apps/sessions/stored-accounts.cjs', import.meta.url));

/** A service that keeps one text. */
async function startService(): Promise<string> {
  let kept = '[]';
  const server = createServer(async (req, res) => {
    if (req.method === 'PUT') kept = await text(req);
    res.end(kept);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function start(env: Record<string, string>) {
  const cluster = await startCluster({ app, nodes: 1, env: { ...env, SERVICE: await startService() } });
  const post = async (path: string): Promise<Client> => {
    const client = new Client(cluster.url);
    onTestFinished(() => client.close());
    expect((await client.post(path)).status).toBe(200);
    return client;
  };
  const warnings = (): string[] => cluster.events.flatMap(({ event, msg }) => (event === 'warning' ? String(msg) : []));
  return { cluster, post, warnings, restart: () => operate(cluster, 'restart', 'n1') };
}
const nameOf = async (client: Client): Promise<string> => (await client.get('/me')).body;

describe('the guard for Passport', () => {
  test.each(['service', 'file', 'sqlite'])(
    'keeps a renamed user whose account a cache has loaded from a %s',
    async (ACCOUNTS) => {
      const { post, restart, warnings } = await start({ ACCOUNTS });
      const ann = await post('/join/ann');
      await post('/rename/1/xia');
      await restart();
      expect(await nameOf(ann)).toBe('xia');
      // Limpet can search a file for the new name, but not a service.
      const expected = ACCOUNTS === 'service' ? [expect.stringContaining('may have been renamed')] : [];
      await expect.poll(warnings).toEqual(expected);
    },
  );

  test.each([
    ['ends the sign-in of a stranger', 'nothing', 'nobody', 'that user was signed out'],
    ['ends the sign-in of a stranger', 'sqlite', 'nobody', 'that user was signed out'],
    ['only warns', 'service', 'xia', "users get each other's accounts"],
  ])('%s if accounts are in memory, and the app also uses %s', async (_, OTHER, name, warning) => {
    const { post, restart, warnings } = await start({ OTHER });
    const ann = await post('/join/ann');
    await restart();
    await post('/join/xia');
    expect(await nameOf(ann)).toBe(name);
    await expect.poll(warnings).toEqual([expect.stringContaining(warning)]);
  });

  test('does nothing in an app with two Passports', async () => {
    const { post, restart } = await start({ STAFF: 'yes' });
    const ann = await post('/join/ann');
    expect((await ann.get('/staff')).body).toBe('root');
    await restart();
    await post('/join/ann');
    expect(await nameOf(ann)).toBe('ann');
  });
});

describe("a session store of the app's own", () => {
  test('is named as memory if it never leaves the process, also beside a database', async () => {
    const { post, warnings } = await start({ STORE: 'map', ACCOUNTS: 'service' });
    expect(await nameOf(await post('/join/ann'))).toBe('ann');
    await expect.poll(warnings).toEqual([expect.stringMatching(/in its memory.*without using a file/)]);
  });

  test('is not named as memory if it only has a cache', async () => {
    const { cluster, post, warnings, restart } = await start({ STORE: 'cached', ACCOUNTS: 'service' });
    const ann = await post('/join/ann');
    await operate(cluster, 'status');
    await restart();
    expect([await nameOf(ann), warnings()]).toEqual(['ann', []]);
  });
});

test.each(['anew', 'in-place'])('a secret that the app changes %s while it runs signs nobody out', async (how) => {
  const { post, restart, warnings } = await start({ ACCOUNTS: 'service' });
  for (const secret of ['second', 'third']) await post(`/secret/${how}/${secret}`);
  const ann = await post('/join/ann');
  await restart();
  expect([await nameOf(ann), warnings()]).toEqual(['ann', []]);
});

test('a secret that the app changes just before a kill is no reason for a warning', async () => {
  const { cluster, post, warnings } = await start({ ACCOUNTS: 'service' });
  await post('/secret/anew/second');
  const ann = await post('/join/ann');
  await cluster.kill('n1');
  await cluster.settled();
  expect([await nameOf(ann), warnings()]).toEqual(['ann', []]);
});
