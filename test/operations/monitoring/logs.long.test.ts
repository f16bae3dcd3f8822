import { readdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client, type RequestOptions } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** One cluster that says as much as it can. The tests build on each other; the last one ends it. */

let cluster: SpawnedCluster;
let client: Client;
/** What must be nowhere. */
const secrets = ['in-a-cookie', 'in-a-session', 'in-a-header', 'in-a-query'].map((place) => `canary-${place}`);
const [cookie, session, header, query] = secrets;
const secretive: RequestOptions = { headers: { authorization: `Bearer ${header}`, 'x-api-key': `${header}` } };
/** `TE` is for the careful lane. */
const lanes: readonly RequestOptions[] = [secretive, { headers: { ...secretive.headers, te: 'trailers' } }];
let asked = 0;

beforeAll(async () => {
  const flags = ['--access-log', 'json', '--log-level', 'debug', '--keep-sessions', 'off'];
  cluster = await startClusterForFile({ nodes: 3, flags });
  client = new Client(cluster.url);
  client.cookies.set('tracking', `${cookie}`);
});
afterAll(() => {
  client.close();
  endClusters();
});

const ask = async (method: 'GET' | 'POST', path: string, options: RequestOptions, body?: string) => {
  asked += 1;
  return client.send(path, { method, ...options, ...(body === undefined ? {} : { body }) });
};
const logs = (): string => join(cluster.runDir, 'logs');
const readLines = (name: string) =>
  readFileSync(join(logs(), name), 'utf8')
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line));

test("the app sees the request id of the access log, or the client's own, in both lanes", async () => {
  for (const options of lanes) {
    const { 'x-request-id': id } = (await ask('GET', `/headers?token=${query}`, options)).json();
    const line = await waitUntil(() => readLines('access.log').find(({ request }) => request === id));
    expect(line).toMatchObject({ method: 'GET', path: '/headers', status: 200, retries: 0, clientRequest: null });
  }
  const named = { headers: { 'x-request-id': 'edge-7' } };
  expect((await ask('GET', '/headers', named)).json()).toMatchObject({ 'x-request-id': 'edge-7' });
  await waitUntil(() => readLines('access.log').find(({ clientRequest }) => clientRequest === 'edge-7'));
});

test('writes to a new file after the log is moved away and SIGUSR1 is sent', async () => {
  renameSync(join(logs(), 'access.log'), join(logs(), 'access.log.1'));
  cluster.supervisor.kill('SIGUSR1');
  await waitUntil(async () => {
    await ask('GET', '/', {});
    return readdirSync(logs()).includes('access.log');
  });
  const { code, stdout } = await runLimpet(['logs', 'access', '--lines', '1', '--run-dir', cluster.runDir]);
  expect([code, JSON.parse(stdout).path]).toEqual([0, '/']);
});

test('limpet logs --since prints all lines from that time on, and no earlier one', async () => {
  const pathsSince = async (time: string): Promise<readonly string[]> => {
    const { stdout } = await runLimpet(['logs', 'access', '--since', time, '--run-dir', cluster.runDir]);
    return stdout.match(/(?<="path":")[^"]*/g) ?? [];
  };
  await ask('GET', '/early', {});
  const { time } = await waitUntil(() => readLines('access.log').find(({ path }) => path === '/early'));
  const sinceMs = Date.parse(time) + 1;
  await waitUntil(() => Date.now() > sinceMs);
  const paths = Array.from({ length: 30 }, (_, at) => `/late/${at}`);
  for (const path of paths) await ask('GET', path, {});
  await waitUntil(() => readLines('access.log').some(({ path }) => path === paths.at(-1)));
  expect(await pathsSince(new Date(sinceMs).toISOString())).toEqual(paths);
  expect(await pathsSince('1h')).toContain('/early');
});

test('limpet logs --json prints each line as an object with its time, level and process', async () => {
  const { code, stdout } = await runLimpet(['logs', 'supervisor', '--json', '--run-dir', cluster.runDir]);
  const entries = stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect([code, entries.length > 0]).toEqual([0, true]);
  const file = readFileSync(join(logs(), 'supervisor.log'), 'utf8');
  for (const { time, level, node, line } of entries) {
    expect(node).toBe('supervisor');
    expect(file).toContain(`${time} ${level} ${line}\n`);
  }
});

test('logs no cookies, sessions, headers or queries in either lane, also while nodes die', async () => {
  for (const options of lanes) {
    await ask('POST', `/login?token=${query}`, options, session);
    const me = await ask('GET', `/api/me?token=${query}`, options);
    expect(me, me.body).toMatchObject({ status: 200 });
    const { node } = me.json<{ node: string }>();
    await ask('POST', `/api/counter?token=${query}`, options);
    await cluster.kill(node);
    expect((await ask('GET', `/api/me?token=${query}`, options)).json()).toMatchObject({ name: session, count: 1 });
    // By somebody else: when it does not run alone it ends two nodes, and its session is refused.
    const stranger = new Client(cluster.url);
    await stranger.send(`/exit?token=${query}`, { method: 'GET', ...options });
    asked += 1;
    stranger.close();
    await cluster.settled();
  }
  const id = client.cookies.get('JSESSIONID') ?? 'no session';
  expect(id).toHaveLength(40);
  await cluster.stop();
  const files = readdirSync(cluster.runDir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const texts = new Map(files.map(({ name, parentPath }) => [name, readFileSync(join(parentPath, name), 'latin1')]));
  texts.set('the console', cluster.output());
  expect([...texts.keys()]).toEqual(expect.arrayContaining(['access.log', 'b1.log', 'n1.log', 'keys']));
  const found = [...texts].filter(([, text]) => [...secrets, id].some((secret) => text.includes(secret)));
  expect(found.map(([name]) => name)).toEqual([]);
});

test('has logged every request, and names a suspected request by its id in the access log', async () => {
  const lines = ['access.log.1', 'access.log'].flatMap(readLines);
  expect(lines).toHaveLength(asked);
  const ended = cluster.events.find(({ msg }) => msg === 'a request may have crashed the node that ran it');
  const culprit = lines.find(({ request }) => request === ended?.request);
  expect(culprit).toMatchObject({ path: '/exit' });
  const { code, stdout } = await runLimpet(['logs', '--run-dir', cluster.runDir]);
  expect([code, stdout]).toEqual([
    0,
    expect.stringContaining(`b1 a request may have crashed the node that ran it (request ${ended?.request}`),
  ]);
});
