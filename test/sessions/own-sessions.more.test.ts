import { Agent } from 'node:http';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client, fetchOnce, keptConnections } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startCluster, startClusterForFile } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';

const app = fileURLToPath(new URL('../apps/cases/own-sessions-app.mjs', import.meta.url));
const all = ['n1', 'n2', 'n3'];
let cluster: SpawnedCluster;

beforeAll(async () => {
  cluster = await startClusterForFile({ flags: ['--log-level', 'debug'], app, nodes: 3, balancers: 2 });
});
afterAll(endClusters);

let users = 0;
/** A new connection for each request: either balancer may get it. */
const newUser = (): Client => new Client(cluster.url, keptConnections(new Agent()));
const agentOf = (user: number) => ({ 'user-agent': `browser ${user}` });

/** Visits one after the other; gives the nodes and what they have counted. */
async function visit(client: Client, path: string, times: number, headers = agentOf(++users)): Promise<string[]> {
  const responses: string[] = [];
  for (let at = 0; at < times; at++) {
    const { body, headers: given } = await client.get(path, { headers });
    for (const name of ['x-session-id', 'authorization'] as const)
      if (given[name] !== undefined) Object.assign(headers, { [name]: given[name] });
    responses.push(body);
  }
  return responses;
}

test.each(['/uuid', '/number', '/header', '/bearer', '/agent', '/build'])(
  'spreads the users of an app with its own sessions, and keeps each at one process: %s',
  async (path) => {
    const homes = new Set<string>();
    for (let user = 0; user < 45; user++) {
      const responses = await visit(newUser(), path, 3);
      const [home = ''] = responses[0]?.split(' ') ?? [];
      expect(responses).toEqual([1, 2, 3].map((count) => `${home} ${count}`));
      homes.add(home);
    }
    expect([...homes].sort()).toEqual(all);
  },
);

test("sends a new user's parallel requests to one process, and adds no cookie to a public response", async () => {
  for (let user = 0; user < 5; user++) {
    const client = newUser();
    const headers = { 'accept-language': 'en', 'x-slow': '1', ...agentOf(++users) };
    const responses = await Promise.all(Array.from({ length: 6 }, () => client.get('/agent', { headers })));
    const homes = responses.map(({ body }) => body.split(' ')[0]);
    expect(new Set(homes).size).toBe(1);
    expect(await visit(client, '/agent', 1, headers)).toEqual([`${homes[0]} 7`]);
  }
  expect((await newUser().get('/public')).headers['set-cookie']).toBeUndefined();
});

test('keeps each socket.io connection without cookies at one process, over two balancers', async () => {
  const opened = await Promise.all(
    Array.from({ length: 20 }, () => fetchOnce(new URL('/socket.io/?EIO=4&transport=polling', cluster.url))),
  );
  for (const { body } of opened) {
    const [, sid = '', node] = /^0\{"sid":"(\w+)","node":"(n\d)"/.exec(body) ?? [];
    for (let poll = 0; poll < 3; poll++) {
      const url = new URL(`/socket.io/?EIO=4&transport=polling&t=${poll}&sid=${sid}`, cluster.url);
      expect(await fetchOnce(url, { agent: new Agent() })).toMatchObject({ status: 200, body: node });
    }
  }
});

test('keeps a SignalR client without cookies at the node with which it has negotiated without a query', async () => {
  for (let client = 0; client < 20; client++) {
    const { connectionId } = JSON.parse((await newUser().post('/hub/negotiate')).body);
    expect((await newUser().get(`/hub?id=${connectionId}`)).status).toBe(200);
  }
});

test("gives the cookie of an app's nodes the domain of --stickiness, and follows it on a subdomain", async () => {
  const own = await startCluster({ app, nodes: 2, flags: ['--stickiness', 'insert;domain=example.org'] });
  for (let user = 0; user < 20; user++) {
    const client = new Client(own.url);
    const first = await client.get('/uuid', { headers: { host: 'example.org', ...agentOf(user) } });
    expect(first.headers['set-cookie']).toContainEqual(expect.stringMatching(/^limpet-.*; Domain=example\.org;/));
    const second = await client.get('/uuid', { headers: { host: 'shop.example.org' } });
    expect(second.body).toBe(first.body.replace(/1$/, '2'));
    client.close();
  }
});

test('moves users once when their node drains, dies or restarts, and says so in the debug output', async () => {
  const clients = Array.from({ length: 45 }, newUser);
  const homes = new Map<Client, string>();
  const look = async (): Promise<readonly Client[]> => {
    const moved: Client[] = [];
    for (const client of clients) {
      const [home = '', count] = (await client.get('/uuid')).body.split(' ');
      if (count === '1') moved.push(client);
      else expect(home).toBe(homes.get(client));
      homes.set(client, home);
    }
    return moved;
  };
  const at = (node: string) => clients.filter((client) => homes.get(client) === node);
  expect(await look()).toEqual(clients);
  expect(await look()).toEqual([]);

  const ofFirst = at('n1');
  await cluster.kill('n1');
  expect(await look()).toEqual(ofFirst);
  await cluster.settled();
  expect(await look()).toEqual([]);
  await expect.poll(cluster.output).toMatch(/users are sent to another process than before/);

  const ofSecond = at('n2');
  await runLimpet(['drain', 'n2', '--run-dir', cluster.runDir]);
  expect(await look()).toEqual(ofSecond);
  expect(at('n2')).toEqual([]);
  await runLimpet(['undrain', 'n2', '--run-dir', cluster.runDir]);
  await cluster.settled();
  expect(await look()).toEqual([]);

  await runLimpet(['scale', '4', '--run-dir', cluster.runDir]);
  expect(await look()).toEqual([]);
});

test("logs once what becomes of the app's own sessions, and recommends no lines that may be wrong", () => {
  const lines = cluster
    .output()
    .split('\n')
    .filter((line) => line.includes('the app has sessions of its own'));
  expect(lines).toHaveLength(1);
  expect(lines[0]).toContain('a kill, restart or deploy signs users out');
  expect(lines[0]).not.toContain('require(');
});
