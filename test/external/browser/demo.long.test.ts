/// <reference lib="dom" />
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { openBrowser } from '../../support/browser.ts';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { run, startDemo } from '../../support/docs/readme-ideas.ts';
import { operate } from '../../support/operate.ts';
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

describe('with sealed cookies', () => {
  let cluster: SpawnedCluster;
  beforeAll(async () => {
    cluster = await startDemo('npm start -- --store sealed --idle 60s', 2, startClusterForFile);
  });

  /** Opens a page in a second tab. Its request for `path` leaves before a transfer in the first, and its response arrives after that. */
  async function expectTransferToOutlast(page: Page, path: string): Promise<void> {
    const tab = await page.context().newPage();
    const [fetched, transferred] = [Promise.withResolvers<void>(), page.waitForURL('**/transfer?done=*')];
    await tab.route(
      `**${path}`,
      async (route) => {
        const { headers, body } = await fetchOnce(cluster.url + path, { headers: await route.request().allHeaders() });
        fetched.resolve();
        await transferred;
        const cookies = headers['set-cookie'] && { 'set-cookie': [headers['set-cookie']].flat().join('\n') };
        await route.fulfill({ body, headers: { 'content-type': String(headers['content-type']), ...cookies } });
      },
      { times: 1 },
    );
    const arrived = Promise.all([tab.waitForResponse(`**${path}`), tab.goto(`${cluster.url}/balance`)]);
    await fetched.promise;
    await sendTransfer(page);
    await arrived;
    await page.goto(`${cluster.url}/transactions`);
    await expectText(page, 'tbody tr:first-child', /Bob.*-12\.50/s);
    expect(await page.locator('body').innerText()).not.toMatch(/has lost changes|is whole/);
  }

  test('a slow page that overlaps a transfer undoes nothing', async () => {
    const page = await signIn(await (await openWindow()).newPage(), cluster.url, 'ann');
    await page.goto(`${cluster.url}/transfer`);
    await expectTransferToOutlast(page, '/balance');
    await expectText(page, '.chip.warm', 'from the session');
  });

  test('a poll that overlaps a transfer, after a kill and when the cookie is due for renewal, undoes nothing', async () => {
    const window = await openWindow();
    const page = await signIn(await window.newPage(), cluster.url, 'ann');
    await page.goto(`${cluster.url}/transfer`);
    const cookie = (await window.cookies()).map(({ name, value }) => `${name}=${value}`).join('; ');
    await run(cluster, `npm run kill -- ${await page.locator('.cluster [data-node]').first().innerText()}`);
    await expectText(page, '#banner', /died .* your session is in your cookie\.$/);
    await cluster.settled();
    await page.reload();
    expect(await page.locator('#banner').innerText()).toContain(' died ');
    // Limpet renews a cookie after a twentieth of the idle limit.
    await spanOf(3_100);

    // A request that has left before the transfer has this cookie. Its response must set no session, whenever it arrives.
    for (const path of ['/api/me', '/balance'])
      await waitUntil(async () => {
        const { headers, body } = await fetchOnce(cluster.url + path, { headers: { cookie } });
        expect(String(headers['set-cookie'])).not.toContain('JSESSIONID');
        return body.includes(' died ');
      });
    await expectTransferToOutlast(page, '/api/me');
  });

  test('the commands do not say that there are no sessions', async () => {
    for (const command of ['sessions', 'sessions --top'])
      expect(await operate(cluster, ...command.split(' '))).toMatch(/^sessions are in the cookies of their users/);
  });
});

describe('with the session log', () => {
  let cluster: SpawnedCluster;
  beforeAll(async () => {
    cluster = await startDemo('npm start -- --session-bytes 300000', 2, startClusterForFile);
  });

  test('a second sign-in under the same name, in a tab that still shows the form, keeps the session', async () => {
    const window = await openWindow();
    const [first, second] = [await window.newPage(), await window.newPage()];
    await second.goto(cluster.url);
    await signIn(first, cluster.url, 'Dora');
    await first.goto(`${cluster.url}/transfer`);
    await sendTransfer(first);
    await second.getByLabel('Account name').fill('Dora');
    await press(second, 'Sign in');
    await second.goto(`${cluster.url}/transactions`);
    expect(await second.locator('tbody tr:first-child').innerText()).toMatch(/Bob.*-12\.50/s);
  });

  test('a tab warns when another has signed in as someone else, and all its forms are refused', async () => {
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

  test('a page that shows a refusal counts its pages once when its node dies', async () => {
    const page = await signIn(await (await openWindow()).newPage(), cluster.url, 'ann');
    while (!page.url().endsWith('?full')) await press(page, 'Grow it');
    await expectText(page, '[role=alert]', 'is whole');
    await operate(cluster, 'kill', await page.locator('.cluster [data-node]').first().innerText(), '--for', '5m');
    await expectText(page, '#banner', /died .* is whole/);
    expect((await page.locator('body').innerText()).match(/is whole/g)).toHaveLength(1);
  });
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

test("the footer names the version that answers, also after a canary's node has died and come back", async () => {
  const cluster = await startDemo('npm start', 2);
  await run(cluster, 'npm run canary -- start packages/demo/dist/app.js --share 100 --nodes 1');
  const page = await signIn(await (await openWindow()).newPage(), cluster.url, 'ann');
  await expectText(page, 'footer', /answered by n3.*app v2/s);
  await operate(cluster, 'kill', 'n3', '--for', '5m');
  await expectText(page, 'footer', /answered by n[12]/);
  expect(await page.locator('footer').innerText()).not.toContain('app v2');
  await page.reload();
  await operate(cluster, 'restart', 'n3');
  await expectText(page, 'footer', /answered by n3.*app v2/s);
});
