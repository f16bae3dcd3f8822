import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { movedTo } from '../../support/full-stop.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { command, folderWith, startByDefault } from './app-folder.ts';

/** Its accounts are numbered, and end with its process. */
const app = `const users = [];
require('express')()
  .use(require('express-session')({ secret: 'one secret', resave: false, saveUninitialized: false }))
  .post('/join/:name', (req, res) => res.json((req.session.user = users.push(req.params.name))))
  .get('/me', (req, res) => res.send(users[req.session.user - 1] ?? 'nobody'))
  .get('/visit', (req, res) => res.json((req.session.visits = (req.session.visits ?? 0) + 1)))
  .listen(process.env.PORT);`;

const adopting = ['--adopt-sessions', 'on'];

test('without a flag the app runs once, the start says what that means, and no user gets the account of another', async () => {
  const cluster = await startByDefault(folderWith(app), { flags: ['--idle', '15m'] });
  expect(cluster.output()).toMatch(
    /runs in one process, as under node.*\n.*no second process.*signs its users out.*\n.*--nodes 4/,
  );
  expect(cluster.output()).toMatch(/--idle and --absolute do not apply to them.*--adopt-sessions on/);
  const [ann, bob] = [new Client(cluster.url), new Client(cluster.url)];
  await ann.post('/join/ann');
  expect((await ann.get('/me')).body).toBe('ann');
  const { stdout } = await command(cluster, 'kill', 'n1');
  await bob.post('/join/bob');
  expect([(await ann.get('/me')).body, (await bob.get('/me')).body]).toEqual(['nobody', 'bob']);
  expect(stdout + cluster.output()).not.toMatch(/other (?:worker|node)s|\b1 nodes/);
});

test('neither a scale nor a reload turns adoption on, and both say so', async () => {
  const cluster = await startByDefault(folderWith(app));
  expect((await command(cluster, 'scale', '2')).stdout).toContain('A reload or limpet scale does not change this');
  writeFileSync(join(cluster.folder, 'limpet.config.json'), '{ "nodes": 2, "sessionBytes": "2m" }');
  const { code, stdout } = await command(cluster, 'reload');
  expect([code, stdout]).toEqual([0, expect.stringMatching(/--adopt-sessions: was off, now on; cannot change while/)]);
  expect(stdout).toContain('the nodes restart');
  expect(await cluster.status()).toMatchObject({ appSessions: { keptIn: 'memory' } });
});

test('adopted sessions stay whole through a start without the flag, which names it and does not count them', async () => {
  const folder = folderWith(app);
  const first = await startByDefault(folder, { flags: adopting });
  const ann = new Client(first.url);
  await ann.get('/visit');
  await first.kill('n1');
  expect((await ann.get('/visit')).body).toBe('2');
  await first.stop();

  const second = await startByDefault(folder);
  expect(second.output()).toMatch(/stay stored.*--adopt-sessions on/);
  const cookie = [...ann.cookies].map((pair) => pair.join('=')).join('; ');
  expect(await (await fetch(`${second.url}/visit`, { headers: { cookie } })).text()).toBe('1');
  expect((await second.status()).nodes).toMatchObject([{ sessions: { primary: 0 } }]);
  expect((await command(second, 'status')).stdout).not.toMatch(/\b1 session\b/);
  await second.kill('n1');
  await waitUntil(async () => (await second.status()).lastDeaths.length > 0);
  expect((await second.status()).lastDeaths).toMatchObject([{ sessions: null, ownSessions: 'memory' }]);
  await second.stop();

  const asIs = await startCluster({ app: 'node app.cjs', folder, nodes: 'default', flags: ['--as-is'] });
  expect(asIs.output(), 'the flag cannot serve them to a command').not.toContain('--adopt-sessions');
  await asIs.stop();

  const third = await startByDefault(folder, { flags: adopting });
  expect((await movedTo(third, ann).get('/visit')).body).toBe('3');
});

test.each([[['drill']], [['compare']], [['drill', '--nodes', '1']]])(
  "limpet %j refuses the owner's app, and names --nodes",
  async (words) => {
    const { code, stderr } = await runLimpet([...words, 'app.cjs'], { folder: folderWith(app) });
    expect([code, stderr]).toEqual([2, expect.stringMatching(/--nodes\s+4/)]);
  },
);
