import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { fetchOnce, type RequestOptions, type TestResponse } from '../../support/client.ts';
import { counterApp, limpetBin, type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { runCommand, runLimpet } from '../../support/command.ts';
import { createUsers } from '../../support/load/load.ts';
import { OpenApiCoverage } from '../../support/openapi.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { folderWithPool } from './canary-pool.ts';

const described = new OpenApiCoverage(new URL('../../../docs/openapi.json', import.meta.url));
/** A connection for each request: one that has rested may end just when it is used. */
const agent = new Agent({ keepAlive: false });
const json = { 'content-type': 'application/json' };

/** Asks a real cluster; every answer must be as docs/openapi.json says. */
class Client {
  readonly #cluster: SpawnedCluster;
  readonly token: string;

  constructor(cluster: SpawnedCluster) {
    this.#cluster = cluster;
    this.token = readFileSync(join(cluster.runDir, 'admin-token'), 'utf8').trim();
  }

  /** `operation`: as in the file, `POST /api/nodes/{node}/kill`; `path`: what is asked for, where that is another. */
  async ask(
    operation: string,
    path = operation.split(' ')[1] ?? '',
    options: RequestOptions = {},
  ): Promise<TestResponse> {
    const [method = ''] = operation.split(' ');
    const headers = { authorization: `Bearer ${this.token}`, ...options.headers };
    const response = await fetchOnce(new URL(path, this.#cluster.adminUrl), { method, agent, ...options, headers });
    expect(described.check(operation, response)).toBeNull();
    return response;
  }
}

/** What every operation refuses alike. */
async function refuseAlike(client: Client, operation: string, path: string): Promise<void> {
  const [method] = operation.split(' ');
  const codes = [
    await client.ask(operation, path, { headers: { host: 'evil.example' } }),
    await client.ask(operation, path, { headers: { authorization: 'Bearer wrong' } }),
    await client.ask(operation, path, { method: method === 'GET' ? 'DELETE' : 'GET' }),
  ].map(({ status }) => status);
  expect([operation, ...codes]).toEqual([operation, 403, 401, 405]);
  if (method === 'GET') return;
  const bodies = [
    await client.ask(operation, path, { headers: json, body: '{' }),
    await client.ask(operation, path, { headers: json, body: `"${'x'.repeat(5_000)}"` }),
    await client.ask(operation, path, { headers: { 'content-type': 'text/plain' }, body: '{}' }),
  ].map(({ status }) => status);
  expect([operation, ...bodies]).toEqual([operation, 400, 413, 415]);
}

test('a real cluster gives every response of docs/openapi.json as it is described', async () => {
  const cluster = await startCluster({ nodes: 2, folder: await folderWithPool() });
  const client = new Client(cluster);
  await createUsers(cluster.url, 20);
  const nodeActions = ['kill', 'pause', 'resume', 'drain', 'undrain', 'restart'];
  const act = async (action: string, node: string) =>
    (await client.ask(`POST /api/nodes/{node}/${action}`, `/api/nodes/${node}/${action}`)).status;
  const operations = new Set(described.answers.map((response) => response.slice(0, response.lastIndexOf(' '))));
  for (const operation of operations) {
    const path = (operation.split(' ')[1] ?? '').replace('{node}', 'n1').replace('{name}', '00000000');
    await refuseAlike(client, operation, path);
  }
  for (const action of nodeActions) expect([action, await act(action, 'n9')]).toEqual([action, 404]);

  const events = await watch(cluster.adminUrl);
  for (const path of ['/livez', '/readyz', '/metrics', '/api/status', '/api/timeline']) await client.ask(`GET ${path}`);
  const { sessions } = (await client.ask('GET /api/sessions', '/api/sessions?ids=true')).json<{
    sessions: { id: string; hash: string; node: string }[];
  }>();
  const [heaviest] = sessions;
  const one = 'GET /api/sessions/{name}';
  expect((await client.ask(one, `/api/sessions/${heaviest?.hash}`)).json()).toMatchObject({ id: heaviest?.id });
  const open = [
    '/metrics',
    '/api/status',
    '/api/timeline',
    '/api/history',
    '/api/sessions',
    `/api/sessions/${heaviest?.hash}`,
  ];
  const seen = await Promise.all(open.map((path) => fetchOnce(new URL(path, cluster.adminUrl), { agent })));
  expect(seen.map(({ status, body }) => [status, body.includes(heaviest?.id ?? '')])).toEqual(
    open.map(() => [200, false]),
  );
  expect((await client.ask(one, '/api/sessions/00000000')).status).toBe(404);
  expect((await client.ask(one, '/api/sessions/of-nobody')).status).toBe(400);

  // Through a death the session that is followed goes to its buddy, and at no moment it is nowhere.
  const codes = new Set<number>();
  const victim = heaviest?.node ?? '';
  const [killed, followed] = await Promise.all([
    client.ask('POST /api/nodes/{node}/kill', `/api/nodes/${victim}/kill`),
    waitUntil(async () => {
      const response = await client.ask(one, `/api/sessions/${heaviest?.id}`);
      codes.add(response.status);
      return response.json().primary !== victim && response.json();
    }),
  ]);
  expect([killed.status, killed.json().node]).toEqual([200, victim]);
  expect(followed).toMatchObject({ hash: heaviest?.hash, version: 1 });
  expect([...codes]).toEqual([200]);
  for (const range of ['10m', '1h', '24h', 'year']) await client.ask('GET /api/history', `/api/history?range=${range}`);
  for (const path of ['n1/logs', 'n1/logs?lines=0', 'n9/logs'])
    await client.ask('GET /api/nodes/{node}/logs', `/api/nodes/${path}`);
  const recall = async (name: string) =>
    (await client.ask('POST /api/versions/{version}/recall', `/api/versions/${name}/recall`)).status;
  expect([await recall('v1'), await act('drain', 'a'), await recall('next')]).toEqual([400, 202, 409]);
  expect([await act('undrain', 'a'), await recall('shop%2Fnext')]).toEqual([202, 202]);
  await cluster.settled();

  expect([await act('pause', 'n2'), await act('resume', 'n2'), await act('drain', 'n1')]).toEqual([202, 202, 202]);
  await waitUntil(async () => (await cluster.status()).nodes.find(({ id }) => id === 'n1')?.pid === null);
  for (const action of ['kill', 'pause', 'resume', 'restart'])
    expect([action, await act(action, 'n1')]).toEqual([action, 409]);
  expect(await act('drain', 'n2')).toBe(409);
  const scale = (nodes: number) =>
    client.ask('POST /api/scale', undefined, { headers: json, body: JSON.stringify({ nodes }) });
  expect([await act('undrain', 'n1'), (await scale(2)).status]).toEqual([202, 202]);
  await cluster.settled();

  // A restart of all nodes begins with the dead one.
  expect((await runLimpet(['kill', 'n1', '--for', '1h', '--run-dir', cluster.runDir])).code).toBe(0);
  expect((await client.ask('POST /api/restart')).status).toBe(202);
  await cluster.settled();

  const crowd = await Promise.all(Array.from({ length: 49 }, () => watch(cluster.adminUrl)));
  expect((await client.ask('GET /api/events')).status).toBe(503);
  for (const { end } of crowd) end();
  expect([await act('restart', 'n1'), (await client.ask('POST /api/restart')).status]).toEqual([202, 202]);
  process.kill((await cluster.status()).balancers[0]?.pid ?? 0, 'SIGKILL');
  await waitUntil(async () => (await client.ask('GET /readyz')).status === 503);

  const status = ['status', '--run-dir', cluster.runDir];
  const onTerminal = await runCommand('script', [
    '-qfec',
    [process.execPath, limpetBin, ...status].join(' '),
    '/dev/null',
  ]);
  expect(onTerminal.stdout).toContain(`admin ${cluster.adminUrl}/#token=${client.token}`);
  const logs = readdirSync(join(cluster.runDir, 'logs')).map((name) => join(cluster.runDir, 'logs', name));
  const written = [
    (await runLimpet(status)).stdout,
    cluster.output(),
    ...logs.map((path) => readFileSync(path, 'utf8')),
  ];
  expect(written.filter((text) => text.includes(client.token))).toEqual([]);

  const promote = async (name: string, body: object) => {
    const options = { headers: json, body: JSON.stringify(body) };
    return (await client.ask('POST /api/versions/{version}/promote', `/api/versions/${name}/promote`, options)).status;
  };
  await cluster.settled();
  await operate(cluster, 'canary', 'start', counterApp);
  expect([await promote('shop%2Fnext', {}), await promote('v2', { overMs: 'soon' })]).toEqual([400, 400]);
  expect(await promote('v2', { overMs: 0, program: { file: '/other.js' } })).toBe(202);
  await waitUntil(async () => (await cluster.status()).versions.length === 1);
  expect(await cluster.status()).toMatchObject({ versions: [{ name: 'v3' }], appFile: counterApp });

  events.end();
  expect(described.check('GET /api/events', { ...events.head, body: '' })).toBeNull();
  const told = events.read();
  for (const { event, data } of told) {
    const schema = event === 'snapshot' ? 'Snapshot' : 'Happening';
    expect(described.checkValue(`/components/schemas/${schema}`, data)).toBeNull();
  }
  const kinds = new Set(told.map(({ event, data }) => data.kind ?? event));
  expect([...kinds]).toEqual(
    expect.arrayContaining(['snapshot', 'death', 'view', 'promotion', 'join', 'drain', 'pause']),
  );
  await refuseScaleToDrainedNode();
  expect(described.unseen).toEqual([]);
});

/** A scale removes drained nodes first, so it is refused only if the other node is given up. */
async function refuseScaleToDrainedNode(): Promise<void> {
  const app = fileURLToPath(new URL('../../apps/starting/migrating.cjs', import.meta.url));
  const cluster = await startCluster({ app, nodes: 2, flags: ['--ready-timeout', '6s'] });
  await operate(cluster, 'drain', 'n1');
  for (const file of ['pending', 'handles']) writeFileSync(join(cluster.folder, file), '');
  await runLimpet(['restart', 'n2', '--no-trial', '--run-dir', cluster.runDir]);
  expect((await cluster.status()).nodes[1]).toMatchObject({ givenUp: true });
  const options = { headers: json, body: JSON.stringify({ nodes: 1 }) };
  expect((await new Client(cluster).ask('POST /api/scale', undefined, options)).status).toBe(409);
}

/** One who watches the events. */
async function watch(adminUrl: string) {
  let text = '';
  const request = get(new URL('/api/events', adminUrl), { agent });
  const head = await new Promise<Pick<TestResponse, 'status' | 'headers'>>((resolve, reject) => {
    request.once('error', reject).once('response', (res) => {
      res
        .setEncoding('utf8')
        .on('error', () => {})
        .on('data', (chunk: string) => {
          text += chunk;
        });
      resolve({ status: res.statusCode ?? 0, headers: res.headers });
    });
  });
  const read = () =>
    [...text.matchAll(/^event: (\w+)\ndata: (.*)\n\n/gm)].map(([, event, data]) => ({
      event,
      data: JSON.parse(data ?? ''),
    }));
  return { head, read, end: () => void request.destroy() };
}
