/// <reference lib="dom" />
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { openBrowser } from '../../support/browser.ts';
import { fetchOnce } from '../../support/client.ts';
import { counterApp, type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { hangMs, waitUntil } from '../../support/wait-until.ts';

/** What the dashboard says after one operation has followed another. */

let browser: Browser;
beforeAll(async () => {
  browser = await openBrowser();
});
afterAll(() => browser?.close());

async function openDashboard(cluster: SpawnedCluster): Promise<Page> {
  const page = await browser.newPage({ viewport: { width: 1280, height: 855 } });
  onTestFinished(() => page.close());
  await page.goto((await operate(cluster, 'dashboard')).trim());
  return page;
}

const textOf = async (page: Page, selector: string): Promise<string> =>
  (await page.locator(selector).allTextContents()).join('\n');
const expectText = (page: Page, selector: string, text: string | RegExp): Promise<void> =>
  expect.poll(() => textOf(page, selector), { timeout: hangMs }).toMatch(text);

async function savePicture(page: Page, name: string): Promise<void> {
  const folder = process.env.LIMPET_TEST_PICTURES;
  if (folder) await page.screenshot({ path: join(folder, `${name}.png`) });
}

const serverWith = (status: number): string =>
  `require('node:http').createServer((req, res) => res.writeHead(${status}).end()).listen(process.env.PORT, '127.0.0.1');`;

test('the Versions card shows a running test, and no deploy that was rolled back', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const page = await openDashboard(cluster);
  const card = '[aria-label=Versions]';
  await operate(cluster, 'deploy', counterApp, '--over', '0s');
  await expectText(page, card, 'v2 was deployed');

  const signal = join(cluster.folder, 'go-on');
  const waiting = `until test -e ${signal}; do sleep 0.1; done`;
  const deployed = operate(cluster, 'deploy', counterApp, '--over', '0s', '--keep-old', '5m', '--test', waiting);
  await expectText(page, card, 'v3 is being tested');
  expect(await textOf(page, card)).not.toContain('was deployed');
  expect(await operate(cluster, 'status')).toContain('v3 is being tested');
  writeFileSync(signal, '');
  await deployed;
  await expectText(page, card, 'v3 was deployed');

  await operate(cluster, 'rollback');
  await expectText(page, card, 'v3 was recalled');
  await operate(cluster, 'canary', 'start', counterApp, '--nodes', '1');
  await expectText(page, card, /v3\s*new/);
  expect(await textOf(page, card)).not.toContain('was deployed');
});

test('the headline says that a restart has stopped, until a deploy has replaced the app', async () => {
  const folder = temporaryFolder();
  const app = join(folder, 'app.cjs');
  writeFileSync(app, serverWith(200));
  const cluster = await startCluster({ app, folder, nodes: 2, flags: ['--ready-timeout', '5s'] });
  const page = await openDashboard(cluster);
  const restart = async (): Promise<void> => {
    await page.getByRole('button', { name: 'Rolling restart …' }).click();
    await page
      .locator('dialog')
      .getByRole('button', { name: /restart/i })
      .click();
  };
  const visit = () => Promise.all(Array.from({ length: 10 }, () => fetchOnce(cluster.url)));
  await visit();
  writeFileSync(app, serverWith(500));
  await restart();
  await waitUntil(async () => (await visit()) && /stopped at n1/.test(await textOf(page, '.safety.unsafe')));
  expect(await textOf(page, '.safety')).toMatch(/^The restart has stopped at n1.*5xx/);
  await savePicture(page, 'stopped-restart');

  writeFileSync(app, 'throw new Error("no database")');
  await restart();
  await expectText(page, '.safety.unsafe', /stopped at n1.*does not start/);
  await waitUntil(async () => (await cluster.status()).nodes.some(({ health }) => health !== 'alive'));
  expect(await page.locator('.safety.safe').count()).toBe(0);

  const fixed = join(folder, 'fixed.cjs');
  writeFileSync(fixed, serverWith(200));
  await operate(cluster, 'deploy', fixed, '--over', '0s');
  await expectText(page, '.safety.safe', 'All nodes in service are up');
});

test("a command counts none of an earlier app's sessions, and a drain or a scale ends the delay of a kill", async () => {
  const folder = temporaryFolder();
  const earlier = await startCluster({ folder, nodes: 2 });
  for (let user = 0; user < 20; user += 1) await fetchOnce(`${earlier.url}/api/counter`, { method: 'POST' });
  await earlier.stop();
  writeFileSync(join(folder, 'server.cjs'), serverWith(200));
  const cluster = await startCluster({ app: 'node server.cjs', folder, nodes: 3, flags: ['--as-is'] });
  const page = await openDashboard(cluster);

  const counts = /\d sessions?\b|sessions served|buddy of/;
  expect(await operate(cluster, 'kill', 'n2', '--for', '2m')).not.toMatch(counts);
  await expectText(page, '.story', 'n2 is kept down for');
  expect(await textOf(page, 'body')).not.toMatch(counts);
  expect(await textOf(page, '[data-name=Sessions]')).not.toMatch(/\d/);

  const expectNoDelay = (): Promise<void> =>
    expect
      .poll(() => textOf(page, '.story, .map, [aria-labelledby=nodes]'), { timeout: hangMs })
      .not.toMatch(/kept down|keeps it down/);
  await operate(cluster, 'drain', 'n2');
  await expectNoDelay();
  await operate(cluster, 'kill', 'n3', '--for', '2m');
  await expectText(page, '.story', 'n3 is kept down for');
  await operate(cluster, 'scale', '1');
  await expectNoDelay();
});
