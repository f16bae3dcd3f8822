import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Page } from 'playwright-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { openBrowser } from '../../support/browser.ts';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/cached/server.mjs', import.meta.url));

/** nginx as a CDN that stores responses with cookies, too, as RFC 9111 §7.3 allows. */
async function startCache({ url }: SpawnedCluster): Promise<number> {
  const [folder, port] = [temporaryFolder(), await reservePort()];
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
    http {
      access_log off; ${paths.join(' ')}
      proxy_cache_path cache keys_zone=all:1m;
      server {
        listen 127.0.0.1:${port};
        location / {
          proxy_pass ${url}; proxy_http_version 1.1; proxy_set_header Host $http_host;
          proxy_cache all; proxy_cache_key $request_uri; proxy_ignore_headers Set-Cookie;
          add_header X-Cache $upstream_cache_status;
        }
      }
    }`,
  );
  const nginx = spawn('nginx', ['-p', folder, '-c', 'nginx.conf'], { stdio: ['ignore', 'ignore', 'inherit'] });
  onTestFinished(() => void nginx.kill());
  await waitUntil(() => fetchOnce(`http://127.0.0.1:${port}/api`));
  return port;
}

describe('a site on plain http behind a cache', () => {
  test('keeps old tabs working through a deploy, and gives new pages only new files', async () => {
    const cluster = await startCluster({ app, nodes: 1, flags: ['--keep-old', '1h'] });
    const port = await startCache(cluster);
    // Browsers treat localhost like https, so the site needs another name.
    const browser = await openBrowser([
      '--no-proxy-server',
      '--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND',
    ]);
    onTestFinished(() => browser.close());
    const open = async (path: string): Promise<Page> => {
      const page = await (await browser.newContext()).newPage();
      await page.goto(`http://www.shop.test:${port}${path}`);
      return page;
    };
    const buildsOf = (page: Page) => page.evaluate('[document.title, window.script]');
    const fetchIn = (page: Page, path: string, method = 'GET') =>
      page.evaluate(`fetch('${path}', { method: '${method}' }).then((response) => response.text())`);
    const oldTabs = [await open('/sign-in'), await open('/welcome')];
    for (const tab of oldTabs) expect(await buildsOf(tab)).toEqual(['v1', 'v1']);

    await operate(cluster, 'deploy', app, '--over', '0s');
    // The old tabs ask first, for URLs that the new version has, too.
    for (const tab of oldTabs) {
      expect([await fetchIn(tab, '/api'), await fetchIn(tab, '/api', 'POST')]).toEqual(['v1', 'v1']);
      expect([await fetchIn(tab, '/offers'), await fetchIn(tab, '/app.js?v=v2')]).toEqual([
        expect.stringContaining('<title>v1'),
        expect.stringContaining('v1'),
      ]);
    }
    const newTab = await open('/offers');
    expect([await buildsOf(newTab), await fetchIn(newTab, '/api/prices')]).toEqual([['v2', 'v2'], 'v2']);
    for (const tab of oldTabs) {
      expect(await fetchIn(tab, '/api/prices')).toBe('v1');
      await tab.goto(`http://www.shop.test:${port}/offers`);
      expect([await buildsOf(tab), await fetchIn(tab, '/api'), await fetchIn(tab, '/app.js?v=v2')]).toEqual([
        ['v2', 'v2'],
        'v2',
        expect.stringContaining('v2'),
      ]);
    }
    const { headers } = await fetchOnce(`http://127.0.0.1:${port}/app.js?v=v2`);
    expect([headers['x-cache'], headers['set-cookie']]).toEqual(['HIT', undefined]);
  });

  test("stores no file of a canary's time, and caches again when one version is left", async () => {
    const cluster = await startCluster({ app, nodes: 2 });
    const port = await startCache(cluster);
    const askTwice = async () => {
      await fetchOnce(`http://127.0.0.1:${port}/app.js?v=v2`);
      return (await fetchOnce(`http://127.0.0.1:${port}/app.js?v=v2`)).headers['x-cache'];
    };
    await operate(cluster, 'canary', 'start', app, '--name', 'v2', '--share', '1');
    expect(await askTwice()).toBe('MISS');
    await operate(cluster, 'canary', 'recall', 'v2');
    await waitUntil(async () => (await askTwice()) === 'HIT');
  });
});
