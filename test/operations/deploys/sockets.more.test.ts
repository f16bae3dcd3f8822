import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';

const app = `
const { WebSocketServer } = require(${JSON.stringify(createRequire(import.meta.url).resolve('ws'))});
const server = require('node:http').createServer((req, res) => {
  res.writeHead(200, { 'content-type': 'text/event-stream' }).write(':\\n\\n');
});
new WebSocketServer({ server }).on('connection', (socket) => socket.send(process.env.LIMPET_APP_VERSION));
server.listen(process.env.PORT);
`;

test('moves WebSockets and event streams with their users while a deploy is watched, and back after its rollback', async () => {
  const folder = temporaryFolder();
  const file = join(folder, 'app.cjs');
  writeFileSync(file, app);
  const cluster = await startCluster({ nodes: 2, folder, app: file, flags: ['--drain-time', '1s'] });
  const limpet = (...words: string[]) => runLimpet([...words, '--run-dir', cluster.runDir]);
  async function connect() {
    const socket = new WebSocket(cluster.url.replace('http', 'ws'));
    onTestFinished(() => socket.terminate());
    const closed = once(socket, 'close').then(([code]) => code);
    return { version: String((await once(socket, 'message'))[0]), closed };
  }
  const first = await connect();
  const stream = (await fetch(cluster.url)).text().catch(() => 'closed');
  const deploy = limpet('deploy', file, '--over', '1h');
  expect([first.version, await first.closed, await stream]).toEqual(['v1', 1001, 'closed']);
  expect(await cluster.status()).toMatchObject({ rollout: { isWatched: true } });

  const second = await connect();
  await limpet('rollback');
  expect([second.version, await second.closed, (await connect()).version]).toEqual(['v2', 1001, 'v1']);
  expect((await deploy).code).toBe(1);
  expect(cluster.output()).not.toContain('broke off');
});
