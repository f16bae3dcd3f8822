import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { attempt } from '@limpet/core';
import { listenFd, platform, readOpenFilesMax } from '@limpet/transport';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { waitUntil } from '../support/wait-until.ts';

/** Responds with the number of requests that Node's server has parsed, as a tracing agent would count them. */
const app = `
let requests = 0;
require('node:diagnostics_channel').subscribe('http.server.request.start', () => (requests += 1));
require('node:http').createServer((req, res) => res.end(String(requests))).listen(process.env.PORT);
`;

test("measures a failover without a request to the app's server, and has room for many connections from the start", async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.cjs'), app);
  const cluster = await startCluster({ nodes: 2, folder, app: join(folder, 'app.cjs') });
  const { nodes, balancers } = await cluster.settled();
  // Only Linux shows the table of descriptors.
  for (const { pid } of Number.isFinite(readOpenFilesMax()) ? [...nodes, ...balancers] : []) {
    const size = Number(/^FDSize:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]);
    expect(size).toBeGreaterThan(Math.min(2_048, readOpenFilesMax() / 2));
    expect(Math.max(...readdirSync(`/proc/${pid}/fd`).map(Number))).toBeLessThan(256);
  }
  await cluster.kill('n2');
  const isMeasured = async () => ((await cluster.status()).lastDeaths[0]?.servedAfterMs ?? 0) > 0;
  await waitUntil(isMeasured, { what: 'the time until users are served again' });
  const { stdout } = await runLimpet(['curl', 'n1', '/', '--run-dir', cluster.runDir]);
  expect(stdout.trim()).toBe('1');
});

/** How many descriptors of the public port this balancer's event loop polls (proc_pid_fdinfo(5)). */
function countPolled(pid: number): number {
  const inode = statSync(`/proc/${pid}/fd/${listenFd}`).ino.toString(16);
  const read = (fd: string): string => attempt(() => readFileSync(`/proc/${pid}/fdinfo/${fd}`, 'latin1'), '');
  const lines = readdirSync(`/proc/${pid}/fdinfo`).flatMap((fd) => read(fd).split('\n'));
  return lines.filter((line) => line.startsWith('tfd:') && line.includes(` ino:${inode} `)).length;
}

test('a balancer accepts the connections that have waited during a stall on four descriptors, and serves them all', async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.cjs'), app);
  const cluster = await startCluster({ nodes: 1, folder, app: join(folder, 'app.cjs') });
  const pid = Number((await cluster.settled()).balancers[0]?.pid);
  process.kill(pid, 'SIGSTOP');
  const clients = Array.from({ length: 20 }, () => connect(Number(new URL(cluster.url).port), '127.0.0.1'));
  await Promise.all(clients.map((client) => once(client, 'connect')));
  for (const client of clients) client.write('GET / HTTP/1.1\r\nhost: shop\r\nconnection: close\r\n\r\n');
  process.kill(pid, 'SIGCONT');
  for (const response of await Promise.all(clients.map(text))) expect(response).toMatch(/^HTTP\/1.1 200 /);
  if (platform.hasProc) expect(countPolled(pid)).toBe(4);
});
