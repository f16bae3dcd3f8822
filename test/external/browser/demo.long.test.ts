/// <reference lib="dom" />
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { openBrowser } from '../../support/browser.ts';
import { fetchOnce } from '../../support/client.ts';
import { runCommand } from '../../support/command.ts';
import { run, startDemo } from '../../support/docs/readme-ideas.ts';
import { hangMs, spanOf, waitUntil } from '../../support/wait-until.ts';

let browser: Browser;
beforeAll(async () => {
  browser = await openBrowser();
});
afterAll(() => browser?.close());

async function press(page: Page, name: string | RegExp): Promise<void> {
  await Promise.all([page.waitForEvent('load'), page.getByRole('button', { name }).click()]);
}

async function signIn(page: Page, url: string, account: string): Promise<Page> {
  await page.goto(url);
  await page.getByLabel('Account name').fill(account);
  await press(page, 'Sign in');
  return page;
}

async function openWindow() {
  const context = await browser.newContext();
  onTestFinished(() => context.close());
  return context;
}

async function sendTransfer(page: Page): Promise<void> {
  await page.getByLabel('To', { exact: true }).fill('Bob');
  await page.getByLabel('Amount').fill('12.50');
  await press(page, 'Transfer');
}

const expectText = (page: Page, selector: string, part: string | RegExp): Promise<void> =>
  expect.poll(() => page.locator(selector).innerText(), { timeout: hangMs }).toMatch(part);

test('a poll with a sealed cookie that overlaps a transfer, after a kill and when the cookie is due for renewal, undoes nothing', async () => {
  const cluster = await startDemo('npm start -- --store sealed --idle 60s', 2);
  const window = await openWindow();
  const page = await signIn(await window.newPage(), cluster.url, 'ann');
  await page.goto(`${cluster.url}/transfer`);
  const cookie = (await window.cookies()).map(({ name, value }) => `${name}=${value}`).join('; ');
  await run(cluster, `npm run kill -- ${await page.locator('.cluster [data-node]').first().innerText()}`);
  await expectText(page, '#banner', /died .* is whole/);
  await cluster.settled();
  // Limpet renews a cookie after a twentieth of the idle limit.
  await spanOf(3_100);

  // A poll that has left before the transfer has this cookie. Its response must set none, whenever it arrives.
  await waitUntil(async () => {
    const { headers, body } = await fetchOnce(`${cluster.url}/api/me`, { headers: { cookie } });
    expect(headers['set-cookie']).toBeUndefined();
    return body.includes(' died ');
  });
  const tab = await window.newPage();
  const transferred = page.waitForURL('**/transfer?done=*');
  await tab.route(
    '**/api/me',
    async (route) => {
      const response = await route.fetch({ headers: { cookie } });
      await transferred;
      await route.fulfill({ response });
    },
    { times: 1 },
  );
  const polled = tab.waitForResponse('**/api/me');
  await tab.goto(`${cluster.url}/balance`);
  await sendTransfer(page);
  await polled;
  await page.goto(`${cluster.url}/transactions`);
  await expectText(page, 'tbody tr:first-child', /Bob.*-12\.50/s);
  expect(await page.locator('body').innerText()).not.toContain('has lost changes');
});

test('a tab warns when another has signed in as someone else, and all its forms are refused', async () => {
  const cluster = await startDemo('npm start', 2);
  const window = await openWindow();
  const buttons = ['Grow it', 'Shrink it', 'Kill n', 'Sign out'];
  const other = await signIn(await window.newPage(), cluster.url, 'ann');
  const tabs = await Promise.all(buttons.map(() => window.newPage()));
  for (const tab of tabs) await tab.goto(`${cluster.url}/balance`);
  await press(other, 'Sign out');
  await signIn(other, cluster.url, 'bob');
  for (const [at, tab] of tabs.entries()) {
    await expectText(tab, '#banner', /signed in as bob in another tab/);
    await press(tab, buttons[at] ?? '');
    await expectText(tab, '[role=alert]', 'opened as ann, and you are now signed in as bob');
  }
  await other.reload();
  await expectText(other, '[data-size]', /^1\.\d KiB$/);
  expect((await cluster.status()).lastDeaths).toEqual([]);
});

test('the error page after a saved transfer does not say that the last step has failed', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const setMemory = (bytes: string) =>
    runCommand('redis-cli', ['-p', String(redis.port), 'config', 'set', 'maxmemory', bytes]);
  const cluster = await startDemo(`npm start -- --store redis://127.0.0.1:${redis.port}`, 2);
  const page = await signIn(await (await openWindow()).newPage(), cluster.url, 'ann');
  await page.goto(`${cluster.url}/transfer`);
  // Redis fills up between the POST and the page to which it redirects.
  await page.route('**/transfer', async (route) => {
    const response = await route.fetch({ maxRedirects: 0 });
    await setMemory('1');
    await route.fulfill({ response });
  });
  await sendTransfer(page);
  await expectText(page, 'body', /cannot be shown right now.*LIMPET_STORE_FULL/s);
  expect(await page.locator('body').innerText()).not.toMatch(/last step|not saved/);
  await setMemory('0');
  await page.reload();
  await expectText(page, '.done', '12.50 sent to Bob');
});
