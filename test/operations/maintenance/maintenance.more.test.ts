import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { follow, makeFolder, openSocket, statusOf } from './closed-site.ts';

test('limpet maintenance closes the site to all but its owner, and opens it again', async () => {
  const { folder, app, limpet, close } = makeFolder();
  const flags = ['--static', 'public', '--error-pages', 'errors', '--health-path', '/up', '--access-log', 'json'];
  const cluster = await startCluster({ app, folder, nodes: 1, flags });
  const at = (path: string): string => new URL(path, cluster.url).href;
  // The later requests use this connection, which the fast lane has.
  expect(await statusOf(at('/'))).toBe(200);

  const link = await close();
  expect(await fetchOnce(at('/'), { headers: { accept: 'text/html' } })).toMatchObject({
    status: 503,
    headers: { 'retry-after': '300', 'cache-control': 'no-store' },
    body: 'Back at noon',
  });
  expect((await fetchOnce(at('/order'), { method: 'POST', body: 'a' })).json()).toMatchObject({
    code: 'LIMPET_MAINTENANCE',
    outcome: 'not-executed',
  });
  expect([await statusOf(at('/style.css')), await statusOf(at('/up'))]).toEqual([503, 200]);
  expect(await openSocket(at('/'))).toContain('503');

  const cookie = await follow(link);
  expect([await statusOf(link.slice(0, -1)), await statusOf(at('/'), cookie.slice(0, -1))]).toEqual([410, 503]);
  const page = await fetchOnce(at('/'), { headers: { cookie: `a=1; ${cookie}; b=2` } });
  expect(page).toMatchObject({ body: 'cookies: a=1; b=2', headers: { 'cache-control': 'private, no-store' } });
  expect(page.headers).not.toHaveProperty('cdn-cache-control');
  expect(await fetchOnce(at('/style.css'), { headers: { cookie } })).toMatchObject({
    status: 200,
    headers: { 'cache-control': 'private, no-store' },
  });
  expect(await openSocket(at('/'), cookie)).toBe('cookies: undefined');
  expect((await limpet('status')).stdout).toMatch(/^MAINTENANCE for .*: visitors get 503/);

  expect((await limpet('maintenance', 'off')).stdout).toBe('Maintenance is off: visitors see the site.\n');
  expect(await fetchOnce(at('/'))).toMatchObject({ status: 200, headers: { 'cache-control': 'public, max-age=600' } });
  expect(await statusOf(link)).toBe(410);
  const readMetrics = async (): Promise<string> => (await fetchOnce(new URL('/metrics', cluster.adminUrl))).body;
  await expect.poll(readMetrics, { timeout: 30_000 }).toContain('limpet_maintenance_refusals_total{node="none"} 5\n');
  expect(await readMetrics()).not.toContain('code="503"');

  const status = JSON.stringify(await cluster.status());
  await cluster.stop();
  const log = readFileSync(join(cluster.runDir, 'logs/access.log'), 'utf8');
  expect(log).toContain('"status":503');
  expect(log + status + cluster.output()).not.toContain(cookie.split('=')[1]);
});
