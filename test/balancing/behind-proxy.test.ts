import { rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

const express = new URL('../apps/express5.mjs', import.meta.url);

/** Sends bytes and gives what comes back, until the other end closes. */
function raw(port: number, text: string): Promise<string> {
  return new Promise((resolve) => {
    let response = '';
    const socket = connect(port, '127.0.0.1', () => socket.write(text));
    socket.on('data', (chunk) => {
      response += chunk.toString('latin1');
    });
    socket.on('error', () => {}).on('close', () => resolve(response));
  });
}

describe('a cluster behind a proxy', () => {
  test('shows the client to the app, and tells the proxy whether it serves', async () => {
    const flags = [
      '--trust-proxy',
      'loopback',
      '--proxy-protocol',
      'on',
      '--health-path',
      '/healthz',
      '--keep-alive',
      '90s',
    ];
    const folder = temporaryFolder();
    const hold = join(folder, 'hold');
    // No worker comes back while that file exists.
    writeFileSync(
      join(folder, 'app.mjs'),
      `import { existsSync } from 'node:fs';
      while (existsSync('hold')) await new Promise((resolve) => setTimeout(resolve, 20));
      await import('${express}');`,
    );
    const cluster = await startCluster({ folder, app: 'app.mjs', nodes: 2, flags });
    const port = Number(new URL(cluster.url).port);
    const get = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n\r\n`;
    const asked = await raw(port, `PROXY TCP4 203.0.113.7 10.0.0.1 51000 443\r\n${get('/')}`);
    expect(JSON.parse(asked.split('\r\n\r\n')[1] ?? '')).toMatchObject({ ip: '203.0.113.7', hostname: 'shop.example' });
    expect(await raw(port, `PROXY UNKNOWN\r\n${get('/healthz')}`)).toMatch(/^HTTP\/1\.1 200 OK\r\n.*\r\n\r\nok\n$/s);
    const kept = get('/healthz').replace('close', 'keep-alive');
    expect(await raw(port, `PROXY UNKNOWN\r\n${kept}${get('/healthz')}`)).toContain('\r\nKeep-Alive: timeout=90\r\n');
    // Without the header: closed, whatever it asks for.
    expect(await raw(port, get('/healthz'))).toBe('');

    writeFileSync(hold, '');
    await Promise.all(['n1', 'n2'].map((node) => cluster.kill(node)));
    await waitUntil(async () => /^HTTP\/1\.1 503 /.test(await raw(port, `PROXY UNKNOWN\r\n${get('/healthz')}`)));
    rmSync(hold);
    await waitUntil(async () => /^HTTP\/1\.1 200 /.test(await raw(port, `PROXY UNKNOWN\r\n${get('/healthz')}`)));
  });
});
