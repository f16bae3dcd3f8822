import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { counterApp, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand, runLimpet } from '../../support/command.ts';
import { waitUntil } from '../../support/wait-until.ts';

test('exits with 1 if the port is in use, and names the port and the option', async () => {
  const other = createServer().listen(0, '127.0.0.1');
  await waitUntil(() => other.listening);
  const address = other.address();
  const port = typeof address === 'object' && address ? String(address.port) : '';
  const folder = temporaryFolder();
  const result = await runLimpet(['start', counterApp, '--port', port, '--admin-port', '0'], { folder });
  other.close();
  expect(result.code).toBe(1);
  expect(result.stdout + result.stderr).toContain(
    `port ${port} on 127.0.0.1 is in use by another program: stop that program, or choose another port with --port`,
  );
});

test('starts a repaired app at once after one that threw behind listen()', async () => {
  const folder = temporaryFolder();
  const app = "require('node:http').createServer((_, res) => res.end('ok')).listen(process.env.PORT);";
  writeFileSync(join(folder, 'app.cjs'), `${app} throw new Error('no database');`);
  const args = ['start', 'app.cjs', '--nodes', '1', '--port', '0', '--admin-port', '0'];
  expect((await runLimpet(args, { folder })).code).toBe(1);
  expect(existsSync(join(folder, '.limpet/sockets'))).toBe(false);
  // What an earlier release has left, or a power failure.
  mkdirSync(join(folder, '.limpet/sockets'));
  const leave =
    "require('node:net').createServer().listen('.limpet/sockets/n1.1.l0', () => process.kill(process.pid, 9))";
  await runCommand(process.execPath, ['-e', leave], { folder });
  writeFileSync(join(folder, 'app.cjs'), app);
  const cluster = await startCluster({ app: 'app.cjs', nodes: 1, folder });
  expect((await cluster.status()).nodes).toMatchObject([{ health: 'alive', starts: 1 }]);
});

test('exits with 2 for an unknown option, and suggests another', async () => {
  const result = await runLimpet(['start', counterApp, '--node', '3'], { folder: temporaryFolder() });
  expect(result.code).toBe(2);
  expect(result.stderr).toMatch(/--node\b.*--nodes\b/s);
});

test('exits with 2 for zero nodes', async () => {
  const result = await runLimpet(['start', counterApp, '--nodes', '0'], { folder: temporaryFolder() });
  expect(result.code).toBe(2);
  expect(result.stderr).toContain('nodes');
});

test('refuses the run directory of a running cluster, which goes on', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const args = ['start', counterApp, '--port', '0', '--admin-port', '0', '--run-dir', cluster.runDir];
  const second = await runLimpet(args, { folder: cluster.folder });
  expect(second.code).toBe(1);
  expect(second.stdout + second.stderr).toContain(`a cluster is running in ${cluster.runDir}`);
  expect((await fetchOnce(cluster.url)).status).toBe(200);
});

test('serves with one node, and says what its death would mean', async () => {
  const cluster = await startCluster({ nodes: 1 });
  expect((await fetchOnce(new URL('/api/counter', cluster.url), { method: 'POST', body: '' })).status).toBe(200);
  expect(cluster.output()).toMatch(/its sessions wait for the next process/);
});

/** Sends bytes as they are; all that comes back until the far end closes. */
function sendRaw(url: string, bytes: string): Promise<string> {
  const { hostname, port } = new URL(url);
  return new Promise((resolve, reject) => {
    let text = '';
    const socket = connect(Number(port), hostname, () => socket.write(bytes));
    socket.setEncoding('latin1').setTimeout(10_000, () => socket.destroy());
    socket.on('data', (piece: string) => {
      text += piece;
    });
    // A far end that closes while bytes are still coming resets the connection: what it said before counts.
    socket.on('error', (error) => (text ? resolve(text) : reject(error)));
    socket.on('close', () => resolve(text));
  });
}

test('gives 431 for an oversized header and 400 for a malformed request, closes the connection, and goes on', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const long = `GET / HTTP/1.1\r\nHost: a\r\nX-Long: ${'x'.repeat(100_000)}\r\n\r\n`;
  expect(await sendRaw(cluster.url, long)).toMatch(/^HTTP\/1\.1 431 /);
  expect(await sendRaw(cluster.url, 'GET nonsense\r\n\r\n')).toMatch(/^HTTP\/1\.1 400 /);
  expect(await sendRaw(cluster.url, 'GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n')).toMatch(/^HTTP\/1\.1 400 /);
  const smuggled = 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n';
  expect(await sendRaw(cluster.url, smuggled)).toMatch(/^HTTP\/1\.1 400 /);
  expect((await fetchOnce(cluster.url)).status).toBe(200);
});

test('gives 503 not-executed with Retry-After at the deadline if no node is ready, and serves when one is back', async () => {
  const hold = join(temporaryFolder(), 'hold');
  const cluster = await startCluster({ nodes: 1, env: { HOLD_FILE: hold }, flags: ['--deadline', '1s'] });
  writeFileSync(hold, 'n1');
  await cluster.kill('n1');
  // A request sent into the dying node would be of unknown outcome: this one must find nobody.
  await waitUntil(async () => (await cluster.status()).nodes.every(({ health }) => health !== 'alive'), {
    what: 'death',
  });
  const response = await fetchOnce(cluster.url, { headers: { accept: 'application/json' } });
  expect(response.status).toBe(503);
  expect(response.outcome).toBe('not-executed');
  expect(Number(response.headers['retry-after'])).toBeGreaterThan(0);
  expect(response.headers['content-type']).toContain('application/problem+json');
  rmSync(hold);
  await cluster.settled();
  expect((await fetchOnce(cluster.url)).status).toBe(200);
});
