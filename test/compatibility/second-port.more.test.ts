import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { reservePort } from '../../packages/session/testing/ports.ts';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/cases/two-ports-app.mjs', import.meta.url));

/** What the other end says first; empty when nobody listens. */
async function greeting(port: number): Promise<string> {
  const socket = connect(port, '127.0.0.1');
  let said = '';
  socket.setEncoding('utf8').on('data', (text) => {
    said += text;
  });
  socket.on('error', () => {});
  await once(socket, 'close');
  return said.trim();
}
/** What a service that takes streams of HTTP/2 answers. */
async function firstOf(port: number): Promise<string> {
  const session = connectHttp2(`http://127.0.0.1:${port}`);
  let response = '';
  for await (const piece of session.request({ ':path': '/' }).setEncoding('utf8')) response += piece;
  session.close();
  return response;
}
/** What a datagram is answered with; null: nothing. */
async function echoOf(port: number): Promise<string | null> {
  const socket = createSocket('udp4');
  socket.on('error', () => {});
  socket.send('?', port, '127.0.0.1');
  const response = once(socket, 'message', { signal: AbortSignal.timeout(500) });
  const [message] = await response.catch(() => [null]);
  socket.close();
  return message === null ? null : String(message);
}
const linesAbout = (cluster: SpawnedCluster, port: number): readonly unknown[] =>
  cluster.events
    .filter(({ msg }) => String(msg).includes(`limpet: port ${port} of the app`))
    .map(({ node, msg }) => [node, msg]);

test("opens the app's second port at one node, says so in one line, and moves it when that node dies", async () => {
  const [mail, metrics, streams] = await Promise.all([reservePort(), reservePort(), reservePort()]);
  const other = createServer((socket) => socket.end('somebody else'));
  await once(other.listen(metrics, '127.0.0.1'), 'listening');
  // The same number: UDP has ports of its own.
  const appArguments = [mail, metrics, streams, mail].map(String);
  const cluster = await startCluster({ app, nodes: 3, appArguments });
  expect(await greeting(mail)).toBe('220 n1');
  const open = `limpet: port ${mail} of the app is open at this node, and at another one if it ends`;
  expect(linesAbout(cluster, mail)).toEqual([['n1', open]]);

  expect(await firstOf(streams)).toBe('stream of n1');
  expect(await waitUntil(() => echoOf(mail))).toBe('datagram of n1');

  // Another program has the second one: told once, and taken as soon as it is free.
  const taken = `limpet: port ${metrics} of the app cannot be opened: another program has it`;
  await waitUntil(() => linesAbout(cluster, metrics).length > 0);
  expect(linesAbout(cluster, metrics)).toEqual([[expect.any(String), taken]]);
  expect(await greeting(metrics)).toBe('somebody else');
  await once(other.close(), 'close');
  const scrape = () =>
    fetch(`http://127.0.0.1:${metrics}/`)
      .then((response) => response.text())
      .catch(() => '');
  await waitUntil(async () => /^metrics of n[123]$/.test(await scrape()));

  // Kept down, because its next worker would compete for the ports.
  await operate(cluster, 'kill', 'n1', '--for', '1h');
  const successor = await waitUntil(async () => /^220 (n[23])$/.exec(await greeting(mail))?.[1]);
  expect(await waitUntil(() => echoOf(mail))).toMatch(/^datagram of n[23]$/);
  await operate(cluster, 'restart', 'n1');
  await cluster.settled();
  expect(linesAbout(cluster, mail)[1]).toEqual([successor, open.replace('node,', 'node now,')]);
  expect(await greeting(mail)).toBe(`220 ${successor}`);
  expect(await waitUntil(() => echoOf(mail))).toMatch(/^datagram of n[23]$/);
});
