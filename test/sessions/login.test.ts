import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client, fetchOnce, type TestResponse } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';

const idHeader = 'X-Session-Id';
let cluster: SpawnedCluster;
beforeAll(async () => {
  const app = fileURLToPath(new URL('../apps/cases/login-app.mjs', import.meta.url));
  cluster = await startClusterForFile({ app, flags: ['--session-header', idHeader, '--replayable', 'POST /click'] });
});
afterAll(() => endClusters());

const form = { 'content-type': 'application/x-www-form-urlencoded' };
const logIn = (name: string) => ({
  method: 'POST',
  headers: form,
  body: `username=${encodeURIComponent(name)}&password=right`,
});

async function signedIn(name: string): Promise<Client> {
  const client = new Client(cluster.url);
  expect((await client.send('/login', logIn(name))).json()).toMatchObject({ user: name });
  return client;
}
const me = async (client: Client) => (await client.get('/me')).json();

describe('Passport', () => {
  test('gets a new id at sign-in and sign-out, ends the old one, and stays at the node', async () => {
    const client = new Client(cluster.url);
    const first = (await client.post('/click')).json();
    const ids = [client.cookieHeader];
    const wrong = await client.send('/login', { ...logIn('user one'), body: 'username=user+one&password=wrong' });
    expect([wrong.status, client.cookieHeader]).toEqual([401, ids[0]]);
    expect((await client.send('/login', logIn('user one'))).json()).toMatchObject({
      user: 'user one',
      node: first.node,
    });
    ids.push(client.cookieHeader);
    expect((await client.post('/click')).json()).toMatchObject({ user: 'user one', clicks: 1, node: first.node });
    expect((await client.post('/logout')).json()).toMatchObject({ user: null, node: first.node });
    for (const cookie of ids)
      expect((await new Client(cluster.url).get('/me', { headers: { cookie } })).json().user).toBe(null);
    expect(await me(client)).toMatchObject({ user: null });
    client.close();
  });
});

describe('log out everywhere', () => {
  test('ends the sessions of one user on all nodes, and no others', async () => {
    const theirs = await Promise.all(Array.from({ length: 24 }, () => signedIn('user two')));
    const other = await signedIn('user three');
    const nodes = new Set(await Promise.all(theirs.map(async (client) => (await me(client)).node)));
    expect(nodes.size).toBeGreaterThan(1);
    expect((await other.post('/end-all?user=user+two')).json()).toEqual({ ended: 24 });
    for (const client of theirs) expect(await me(client)).toMatchObject({ user: null, clicks: 0 });
    expect(await me(other)).toMatchObject({ user: 'user three' });
    for (const client of [...theirs, other]) client.close();
  });

  test('has ended every session when it resolves, although a node is killed meanwhile', async () => {
    const theirs = await Promise.all(Array.from({ length: 24 }, () => signedIn('user four')));
    const other = await signedIn('user five');
    const { node } = await me(other);
    const victim = (await Promise.all(theirs.map(async (client) => (await me(client)).node))).find((at) => at !== node);
    const isKilled = cluster.kill(String(victim));
    const response = await other.post('/end-all?user=user+four');
    await isKilled;
    expect([response.status, Number(response.json().ended) > 0]).toEqual([200, true]);
    for (const client of theirs) expect(await me(client)).toMatchObject({ user: null });
    expect(await me(other)).toMatchObject({ user: 'user five' });
    await cluster.settled();
    for (const client of theirs) expect(await me(client)).toMatchObject({ user: null });
    for (const client of [...theirs, other]) client.close();
  });
});

describe('a client with the session id in a header', () => {
  test('keeps data of every type through two kills, and signs out', async () => {
    let id = '';
    const send = async (path: string, options: object = {}): Promise<TestResponse> => {
      const own = id === '' ? {} : { [idHeader]: id };
      const headers = { ...(options as { headers?: object }).headers, ...own };
      const response = await fetchOnce(new URL(path, cluster.url), { method: 'POST', ...options, headers });
      id = [response.headers[idHeader.toLowerCase()] ?? id].flat()[0] ?? '';
      return response;
    };
    expect((await send('/login', logIn('user six'))).json()).toMatchObject({ user: 'user six' });
    await send('/types');
    const nodes = new Set<unknown>();
    for (let click = 1; click <= 50; click += 1) {
      const response = await send('/click');
      const { node, clicks, user } = response.json();
      expect([response.status, clicks, user]).toEqual([200, click, 'user six']);
      nodes.add(node);
      if (click !== 15 && click !== 35) continue;
      await cluster.kill(String(node));
    }
    expect(nodes.size).toBeGreaterThan(1);
    const types = (await send('/types', { method: 'GET' })).json();
    expect(types).toEqual(['knot', 'left', 'bytes', 'floats', 'bigs']);
    const before = id;
    expect((await send('/end')).status).toBe(200);
    expect(id).toBe('');
    id = before;
    expect((await send('/me', { method: 'GET' })).json()).toMatchObject({ user: null, clicks: 0 });
  });
});
