import { io, type Socket } from 'socket.io-client';
import { afterEach, expect, onTestFailed, test } from 'vitest';
import { endBackends } from '../../support/backends/backend.ts';
import { startNodeApps } from '../../support/backends/scripts.ts';
import { startInFront } from '../../support/backends/users.ts';

const sockets: Socket[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.close();
  await endBackends();
});

const connected = (socket: Socket): Promise<void> => new Promise((resolve) => socket.once('connect', resolve));

/** Which node answers on this connection, and the number of this question there. */
const ask = (socket: Socket): Promise<{ readonly node: string; readonly heard: number }> =>
  socket.timeout(10_000).emitWithAck('count');

test.each([
  ['by polling alone', ['polling']],
  ['by polling, then by WebSocket', ['polling', 'websocket']],
])('a socket.io connection stays at one node, and moves to the other after its death: %s', async (_, transports) => {
  const started = await startNodeApps(['n1', 'n2'], 'socket-io-app.mjs');
  const cluster = await startInFront(started, ['--stickiness', 'insert']);
  const socket = io(cluster.url, { transports, withCredentials: true, forceNew: true, reconnectionDelay: 50 });
  sockets.push(socket);
  const ends: string[] = [];
  socket.on('disconnect', (reason, details) => ends.push(`${reason} ${JSON.stringify(details)}`));
  onTestFailed(() => void process.stderr.write(`its connections ended: ${ends.join('; ')}\n${cluster.output()}`));
  await connected(socket);
  const first = await ask(socket);
  for (let heard = 2; heard < 10; heard += 1) expect(await ask(socket)).toEqual({ node: first.node, heard });

  const again = connected(socket);
  started.find(({ name }) => name === first.node)?.signal('SIGKILL');
  await again;
  const other = first.node === 'n1' ? 'n2' : 'n1';
  expect(await ask(socket)).toEqual({ node: other, heard: 1 });
  expect(await ask(socket)).toEqual({ node: other, heard: 2 });
});
