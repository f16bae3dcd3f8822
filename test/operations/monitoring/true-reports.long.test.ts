import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { Client } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = `
  const { randomUUID } = require('node:crypto'), session = require('express-session');
  const options = { secret: 'a secret', resave: false, saveUninitialized: true };
  const name = (req, res) => res.send(process.env.LIMPET_NODE);
  require('express')()
    .get('/adopted', session(options), name)
    .get('/genid', session({ ...options, name: 'own.sid', genid: () => randomUUID() }), name)
    .get('/id', (req, res) => name(req, req.headers.cookie ? res : res.cookie('token', 's:' + randomUUID())))
    .get('/bug', () => setImmediate(() => { throw new Error('a bug'); }))
    .listen(process.env.PORT);`;
const plainApp = `require('node:http').createServer((req, res) => res.end(process.env.LIMPET_NODE)).listen(process.env.PORT);`;

function start(text: string, nodes: number, flags: readonly string[] = []) {
  const folder = temporaryFolder();
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  writeFileSync(join(folder, 'app.cjs'), text);
  return startCluster({ folder, app: 'app.cjs', nodes, flags });
}

function newUser({ url }: { readonly url: string }): Client {
  const user = new Client(url);
  onTestFinished(() => user.close());
  return user;
}

describe('limpet why', () => {
  test("names the node for an id of the app's own, in any form that a user may copy", async () => {
    const cluster = await start(app, 3);
    for (const [path, name] of [
      ['/id', 'token'],
      ['/genid', 'own.sid'],
    ] as const) {
      const user = newUser(cluster);
      const { body: node } = await user.get(path);
      const value = user.cookies.get(name) ?? '';
      for (const text of [`${name}=${value}`, `Cookie: a=1; ${user.cookieHeader}`, value, decodeURIComponent(value)])
        expect(await operate(cluster, 'why', text)).toContain(`${node} serves this user`);
    }
    const unknown = await runLimpet(['why', 'token=0aB1cD2eF3gH4iJ5kL6'], { folder: cluster.folder });
    expect([unknown.code, unknown.stderr]).toEqual([1, expect.stringContaining('whole Cookie header')]);
  });

  test("names the node of Limpet's own cookie, and says when that node is down", async () => {
    const cluster = await start(plainApp, 2);
    const user = newUser(cluster);
    const { body: node } = await user.get('/');
    expect(JSON.parse(await operate(cluster, 'why', user.cookieHeader, '--json'))).toMatchObject({ primary: node });
    await operate(cluster, 'kill', node, '--for', '1h');
    expect(await operate(cluster, 'why', user.cookieHeader)).toContain(`${node} is not in service`);
  });

  test('names the upstream of a route', async () => {
    const server = createServer((_, res) => res.end());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const folder = temporaryFolder();
    writeFileSync(join(folder, 'app.cjs'), plainApp);
    const pools = { shop: { paths: ['/shop'], upstream: [`a=${url}`, `b=${url}`], stickiness: 'route' } };
    writeFileSync(join(folder, 'limpet.config.json'), JSON.stringify({ pools }));
    const cluster = await startCluster({ folder, app: 'app.cjs', nodes: 1 });
    expect(await operate(cluster, 'why', 'JSESSIONID=0A1B2C.b')).toContain('shop/b serves this user');
  });
});

test('the kill of the last node counts its sessions, and speaks of no buddy', async () => {
  const cluster = await start(app, 1);
  for (const _ of [1, 2]) await newUser(cluster).get('/adopted');
  const restarted = await operate(cluster, 'kill', 'n1');
  expect(restarted).toContain('2 sessions moved to the new worker of n1');
  await cluster.settled();
  await newUser(cluster).get('/adopted');
  const keptDown = await operate(cluster, 'kill', 'n1', '--for', '1h');
  expect(keptDown).toContain('3 sessions wait for the next worker');
  expect(restarted + keptDown).not.toMatch(/budd|none seen|not measured/);
});

test('the error page after a crash does not count against the next worker', async () => {
  const cluster = await start(app, 2);
  const user = newUser(cluster);
  await user.get('/adopted');
  expect((await user.get('/bug')).status).toBe(502);
  await cluster.settled();
  const status = async () => JSON.parse(await operate(cluster, 'status', '--json'));
  const metrics = async (): Promise<string> => (await fetch(`${(await status()).admin.url}/metrics`)).text();
  await waitUntil(async () => (await metrics()).includes('code="502"'));
  expect(JSON.stringify((await status()).nodes) + cluster.output()).not.toContain('responds with status 5xx');
});

test('a start that cannot write to the run directory names that, and not the folder of the session log', async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.cjs'), plainApp);
  mkdirSync(join(folder, '.limpet'), { mode: 0o700 });
  // Every write to this device fails as on a full disk.
  symlinkSync('/dev/full', join(folder, '.limpet', 'session-log.json.new'));
  await expect(startCluster({ folder, app: 'app.cjs', nodes: 1 })).rejects.toThrow(
    /the run directory \S+ cannot be used: ENOSPC/,
  );
});
