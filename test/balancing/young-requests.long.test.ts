import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../repository/tree.ts';
import { Client } from '../support/client.ts';
import { startCluster, temporaryFolder } from '../support/cluster.ts';

/** `/heap` gives the bytes that two scavenges have left. With the optimizer off, a worker stays as it is in its first minutes. */
const appWith = (middleware: string): string => `
  import express from 'express';
  import expressSession from 'express-session';
  import { session } from 'limpet';
  const app = express();
  app.get('/heap', (req, res) => {
    gc({ type: 'minor' }), gc({ type: 'minor' });
    res.json(process.memoryUsage().heapUsed);
  });
  app.use(${middleware});
  app.post('/', (req, res) => {
    req.ballast = new Array(5_000).fill(0);
    res.json((req.session.count = (req.session.count ?? 0) + 1));
  });
  app.listen(process.env.PORT);`;

const [requests, ballastBytes] = [200, 40_000];

test.each([
  ['session()', 'session()'],
  ['express-session', "expressSession({ secret: 'a secret', resave: false, saveUninitialized: false })"],
])('a scavenge frees the finished requests of an app with %s', async (_, middleware) => {
  const folder = temporaryFolder();
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  writeFileSync(join(folder, 'app.mjs'), appWith(middleware));
  const flags = ['--node-args=--expose-gc --no-opt --no-incremental-marking --no-memory-reducer'];
  const cluster = await startCluster({ folder, app: 'app.mjs', nodes: 1, flags });
  const client = new Client(cluster.url);
  const heapAfterLoad = async (): Promise<number> => {
    for (let sent = 0; sent < requests; sent++) expect((await client.post('/')).status).toBe(200);
    return Number((await client.get('/heap')).body);
  };
  const before = await heapAfterLoad();
  expect((await heapAfterLoad()) - before).toBeLessThan((requests * ballastBytes) / 4);
});
