/// <reference lib="dom" />
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { http2Welcome } from '../../http/rig/http2-rig.ts';
import { openBrowser } from '../../support/browser.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { demoApp } from '../../support/load/transfers.ts';
import { operate } from '../../support/operate.ts';
import { hangMs } from '../../support/wait-until.ts';

/** The dashboard and the demo of a cluster with one node. With `LIMPET_TEST_PICTURES=<folder>`, the pages are saved as pictures. */

const screens = { laptop: { width: 1280, height: 855 }, phone: { width: 320, height: 568 } };
const severalNodes = /other node|budd|takes? over|(any|every|all) nodes?\b|\b1 nodes|rolling/i;

let browser: Browser;
beforeAll(async () => {
  browser = await openBrowser();
});
afterAll(() => browser?.close());

async function open(url: string): Promise<Page> {
  const page = await browser.newPage({ viewport: screens.phone, reducedMotion: 'reduce', ignoreHTTPSErrors: true });
  onTestFinished(() => page.close());
  await page.goto(url);
  return page;
}

const press = (page: Page, name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();

const expectText = (page: Page, selector: string, text: string | RegExp): Promise<void> =>
  expect
    .poll(async () => (await page.locator(selector).allTextContents()).join('\n'), { timeout: hangMs })
    .toMatch(text);

async function signIn({ url }: SpawnedCluster): Promise<Page> {
  const page = await open(url);
  await page.getByLabel('Account name').fill('ann');
  await press(page, 'Sign in');
  await page.waitForURL('**/overview');
  return page;
}

/** Nothing runs over its card on either screen. */
async function expectFit(page: Page, name: string): Promise<void> {
  const folder = process.env.LIMPET_TEST_PICTURES;
  const findWide = (): readonly string[] =>
    [...document.querySelectorAll('html, .card')].flatMap((one) =>
      one.scrollWidth > one.clientWidth ? one.className : [],
    );
  for (const screen of ['laptop', 'phone'] as const) {
    // The browser does not lay out a card that is off screen.
    await page.setViewportSize({ ...screens[screen], height: 2_700 });
    await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
    await expect.poll(() => page.evaluate(findWide), { timeout: hangMs }).toEqual([]);
    if (folder) await page.screenshot({ path: join(folder, `${name}-${screen}.png`), fullPage: true });
  }
  await page.setViewportSize(screens.phone);
}

const isInSight = (page: Page, selector: string): Promise<boolean> =>
  page.locator(selector).evaluate((element) => {
    const { top, bottom } = element.getBoundingClientRect();
    return top >= 0 && bottom <= innerHeight + 1;
  });

test('with TLS, the dashboard says what the only node does, from a pause to the stop', async () => {
  const { cert = '', key = '' } = http2Welcome.tls[0] ?? {};
  const cluster = await startCluster({ app: demoApp, nodes: 1, flags: ['--tls-cert', cert, '--tls-key', key] });
  await signIn(cluster);
  const page = await open(cluster.adminUrl);
  await press(page, 'Sign in');
  await page.getByLabel('Token').fill(await operate(cluster, 'dashboard'));
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
  expect(await page.locator('.app a').getAttribute('href')).toMatch(/^https:/);
  await expectText(page, '.safety.safe', 'Sessions survive a crash');
  await page.locator('.sessions').scrollIntoViewIfNeeded();
  await expectText(page, '.heavy li', 'on n1');
  await expectFit(page, 'dashboard');
  await page.locator('.hash').click();
  await expectText(page, '.sessions', 'Its primary is n1');
  expect(await isInSight(page, '.sessions h2')).toBe(true);
  expect(await page.textContent('body')).not.toMatch(severalNodes);
  expect(await page.getByRole('button', { name: 'drain' }).count()).toBe(0);
  await press(page, 'Follow another');

  await press(page, 'Scale …');
  await page.locator('dialog input:focus').waitFor();
  for (const typed of ['Backspace', '6']) await page.keyboard.press(typed);
  await expectText(page, 'dialog [type=submit]', /^Run 6 nodes$/);
  await press(page, 'Cancel');

  await operate(cluster, 'pause', 'n1');
  await expectText(page, '.safety.unsafe', 'Nothing is served');
  await expectText(page, '.sessions', 'The sessions of n1 are not listed');
  await press(page, 'resume n1');
  await expectText(page, '.safety.safe', 'Sessions survive a crash');

  await operate(cluster, 'kill', 'n1', '--for', '5m');
  await expectText(page, '.nothing', 'n1 is kept down until');
  await expectText(page, '.figures .state', 'kept down');
  expect(await page.textContent('body')).not.toMatch(severalNodes);
  await expectText(page, '.figures', 'The session log takes');
  await expectFit(page, 'kept-down');

  await cluster.stop();
  await expectText(page, '.lost', 'The cluster has stopped');
  expect(await page.textContent('main')).not.toMatch(/starting|The session log takes/);
  await expectFit(page, 'stopped');
});

test('with Redis, the dashboard names the store after a kill and recalls a deploy, and the bank fits a phone', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const cluster = await startCluster({ app: demoApp, nodes: 1, flags: ['--store', `redis://127.0.0.1:${redis.port}`] });
  const bank = await signIn(cluster);
  const page = await open((await operate(cluster, 'dashboard')).trim());
  await expectText(page, '.safety.safe', 'Sessions are in Redis');
  await press(page, 'kill n1');
  await press(page, 'Kill n1');
  await expectText(page, '.story h2', 'n1 died, its sessions are in Redis');
  expect(await page.textContent('body')).not.toMatch(severalNodes);

  await bank.goto(`${cluster.url}/transfer`);
  await bank.getByLabel('To', { exact: true }).fill('W'.repeat(40));
  await bank.getByLabel('Amount').fill('1,234');
  await press(bank, 'Transfer');
  await expectText(bank, '.problem', 'thousands or decimals');
  await expect.poll(() => isInSight(bank, '.problem'), { timeout: hangMs }).toBe(true);
  await expectFit(bank, 'refused');
  await bank.getByLabel('Amount').fill('1,234.50');
  await press(bank, 'Transfer');
  await expectText(bank, '.done', '1,234.50 sent to WWW');
  await bank.goto(`${cluster.url}/transactions`);
  await expectFit(bank, 'transactions');

  const deploy = operate(cluster, 'deploy', demoApp).catch(String);
  await expectText(page, '[aria-label=Versions]', 'monitored for errors, on n2');
  await press(page, 'recall v2');
  await press(page, 'Recall v2');
  expect(await deploy).toContain('v2 was rolled back');
  await expectText(page, '[aria-label=Versions]', 'v2 was recalled');
});

test('a refusal that comes after its dialog has closed can be dismissed', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const page = await open((await operate(cluster, 'dashboard')).trim());
  await page.route('**/api/restart', async (route) => {
    await page.locator('dialog').waitFor({ state: 'detached' });
    await route.fulfill({ status: 409, json: { message: 'Not now.' } });
  });
  await press(page, 'Restart …');
  await press(page, 'Restart 1 node');
  await expectText(page, '.refusal', 'Not now.');
  await press(page, 'Dismiss');
  await page.locator('.refusal').waitFor({ state: 'detached' });
});

test('the card of the nodes has a row for each job, its failure and its log', async () => {
  const flags = ['--job', 'sleep 600', '--job', `@yearly echo '<b>no report</b>'; exit 3 # ${'long'.repeat(30)}`];
  const cluster = await startCluster({ app: demoApp, nodes: 1, flags });
  const page = await open((await operate(cluster, 'dashboard')).trim());
  const card = '[aria-labelledby=nodes]';
  await expectText(page, card, /j1 running.*MiB.*sleep 600j2 waiting.*\d{4}-01-01 00:00 .*@yearly echo '<b>/);
  await operate(cluster, 'restart', 'j2');
  await expectText(page, `${card} .warning`, 'the last run of j2 has failed (exit 3)');
  await expectText(page, 'header', 'The job j2 has failed');
  await expectFit(page, 'jobs');
  await press(page, 'logs j2');
  await expectText(page, 'dialog pre', '<b>no report</b>');
});
