import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { io, type Socket } from 'socket.io-client';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../repository/tree.ts';
import { Client } from '../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';

/** docs/migration.md: the apps as they are afterwards, made of the lines of the page. */
const page = readFileSync(join(repositoryRoot, 'docs/migration.md'), 'utf8');

/** The first difference under this heading, applied. */
function afterwards(heading: string): string {
  const [, section = ''] = page.split(`\n## ${heading}\n`);
  const [, difference = ''] = /^```diff\n(.*?)^```$/ms.exec(section) ?? [];
  const lines = difference.split('\n').filter((line) => !line.startsWith('-'));
  return lines.map((line) => line.slice(1)).join('\n');
}

async function startApp(nodes: number, text: string): Promise<SpawnedCluster> {
  const folder = temporaryFolder();
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  writeFileSync(join(folder, 'app.mjs'), text);
  return startCluster({ folder, app: 'app.mjs', nodes });
}

test.each(['From a bundled express-session', 'From connect-redis'])(
  'the example "%s" keeps a session when its node dies',
  async (heading) => {
    const cluster = await startApp(
      2,
      `import express from 'express';
    const app = express();
    const secret = 'any secret';
    ${afterwards(heading)}
    app.get('/', (req, res) => {
      req.session.visits = (req.session.visits ?? 0) + 1;
      res.json({ visits: req.session.visits, node: process.env.LIMPET_NODE });
    });
    app.listen(process.env.PORT);`,
    );
    const user = new Client(cluster.url);
    const { node } = (await user.get('/')).json<{ node: string }>();
    await cluster.kill(node);
    expect((await user.get('/')).json()).toMatchObject({ visits: 2 });
    user.close();
  },
);

/** The block of code that the page has for sockets without a page. */
const beginning = /^```js\n(io\.engine.*?)^```$/ms.exec(page)?.[1] ?? '';

test.each([['websocket'], ['polling']])(
  'the example that replaces @socket.io/sticky lets sockets at all nodes hear each other by %s',
  async (transport) => {
    const cluster = await startApp(
      3,
      `import { createServer } from 'node:http';
    import { Server } from 'socket.io';
    const port = process.env.PORT;
    const server = createServer();
    const io = new Server(server);
    ${afterwards('From node:cluster with @socket.io/sticky')}
    ${beginning}
    io.on('connection', (socket) => {
      socket.emit('node', process.env.LIMPET_NODE);
      socket.on('say', (text) => io.emit('said', text));
    });`,
    );
    const sockets = new Map<string, Socket>();
    for (let tries = 0; sockets.size < 3 && tries < 100; tries += 1) {
      // With cookies, as a browser has them.
      const socket = io(cluster.url, { transports: [transport], withCredentials: true, forceNew: true });
      const node = await new Promise<string>((resolve) => socket.once('node', resolve));
      if (sockets.has(node)) socket.close();
      else sockets.set(node, socket);
    }
    const all = [...sockets.values()];
    expect(all).toHaveLength(3);
    const heard = Promise.all(all.map((socket) => new Promise((resolve) => socket.once('said', resolve))));
    all[0]?.emit('say', 'hello');
    expect(await heard).toEqual(['hello', 'hello', 'hello']);
    for (const socket of all) socket.close();
  },
);
