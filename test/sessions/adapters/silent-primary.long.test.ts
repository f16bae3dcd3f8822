import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { Client } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { stopAtOnce } from '../../support/double-failure.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = `
  const session = require('express-session'), app = require('express')();
  app.use(session({ secret: 'a secret', resave: false, saveUninitialized: false }));
  const show = (res) => (error, result) => res.json(error?.code ?? result);
  app.get('/in', (req, res) => res.json({ user: (req.session.user = 'ann'), sid: req.sessionID, node: process.env.LIMPET_NODE }));
  app.get('/user', (req, res) => req.sessionStore.get(req.query.sid, (error, found) => show(res)(error, found?.user ?? 'nobody')));
  app.get('/count', (req, res) => req.sessionStore.length(show(res)));
  app.listen(process.env.PORT);`;

test("the app's store reports an error, and no wrong result, while the node with a session does not reply", async () => {
  const folder = temporaryFolder();
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  writeFileSync(join(folder, 'app.cjs'), app);
  const cluster = await startCluster({ folder, app: 'app.cjs', nodes: 3, flags: ['--deadline', '2s'] });
  const admin = new Client(cluster.url);
  const own = (await admin.get('/in')).json<{ node: string }>();
  let sessions = 1;
  const sid = await waitUntil(async () => {
    const user = (await new Client(cluster.url).get('/in')).json<{ node: string; sid: string }>();
    sessions += 1;
    return user.node === own.node ? null : user.sid;
  });
  const ask = async (): Promise<readonly unknown[]> => [
    (await admin.get(`/user?sid=${sid}`)).json(),
    (await admin.get('/count')).json(),
  ];
  const others = ['n1', 'n2', 'n3'].filter((node) => node !== own.node);
  const stopped = await stopAtOnce(cluster, others);
  expect(await ask()).toEqual(['LIMPET_DEADLINE', 'LIMPET_DEADLINE']);
  for (const pid of stopped) process.kill(pid, 'SIGCONT');
  await cluster.settled();
  expect(await ask()).toEqual(['ann', sessions]);
});
