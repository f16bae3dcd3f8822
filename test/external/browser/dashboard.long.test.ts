/// <reference lib="dom" />
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { folderWithPool } from '../../operations/monitoring/canary-pool.ts';
import { openBrowser } from '../../support/browser.ts';
import { fetchOnce } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startCluster, startClusterForFile } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { busySnapshot, markup, serveSnapshot } from './mock-admin.ts';
import { findOverlaps } from './overlaps.ts';

const nodes = 8;
const sessions = 10_000;
const laptop = { width: 1440, height: 900 };
const phone = { width: 375, height: 812 };

let cluster: SpawnedCluster;
let browser: Browser;
let token: string;
const troubles: string[] = [];

beforeAll(async () => {
  cluster = await startClusterForFile({ nodes });
  token = readFileSync(join(cluster.runDir, 'admin-token'), 'utf8').trim();
  let left = sessions;
  const make = async (): Promise<void> => {
    for (; left > 0; left -= 1) await fetchOnce(`${cluster.url}/api/counter`, { method: 'POST' });
  };
  await Promise.all(Array.from({ length: 16 }, make));
  browser = await openBrowser();
}, 240_000);
afterAll(async () => {
  await browser?.close();
  endClusters();
});

/** Errors in the browser's console fail the last test. */
async function openUrl(url: string, options: Parameters<Browser['newPage']>[0]): Promise<Page> {
  const page = await browser.newPage(options);
  page.on('pageerror', (error) => troubles.push(String(error)));
  // A refused request is an error to the browser, and to the page an answer.
  const isTrouble = (text: string): boolean => !text.startsWith('Failed to load resource');
  page.on('console', (line) => line.type() === 'error' && isTrouble(line.text()) && troubles.push(line.text()));
  await page.goto(url);
  return page;
}

/** Opens the dashboard and waits until it shows the cluster. */
async function openPage(options: Parameters<Browser['newPage']>[0], fragment = `#token=${token}`): Promise<Page> {
  const page = await openUrl(`${cluster.adminUrl}/${fragment}`, options);
  await page
    .locator('.node[data-state=serving]')
    .nth(nodes - 1)
    .waitFor();
  return page;
}

/** What axe finds wrong; contrast is part of it. */
async function findBarriers(page: Page): Promise<readonly string[]> {
  await page.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'));
  return page.evaluate(async () => {
    const { axe } = globalThis as unknown as { axe: { run(): Promise<{ violations: readonly Violation[] }> } };
    interface Violation {
      readonly id: string;
      readonly nodes: readonly { readonly html: string }[];
    }
    const { violations } = await axe.run();
    return violations.map(({ id, nodes: found }) => `${id}: ${found.map(({ html }) => html).join(' ')}`);
  });
}

test('stays small, has no animation, and is drawn once a second with 8 nodes and 10,000 sessions', async () => {
  const page = await openPage({ viewport: laptop });
  await page.waitForFunction(() => document.fonts.status === 'loaded' && document.getAnimations().length === 0);
  const devtools = await page.context().newCDPSession(page);
  await devtools.send('Performance.enable');
  const readMetrics = async (): Promise<(wanted: string) => number> => {
    const { metrics } = await devtools.send('Performance.getMetrics');
    return (wanted) => metrics.find(({ name }) => name === wanted)?.value ?? Number.NaN;
  };
  const counts = ['LayoutCount', 'RecalcStyleCount'];
  // The first seconds have the start of the page.
  await spanOf(2_000);
  const before = await readMetrics();
  await spanOf(10_000);
  const after = await readMetrics();
  const perSecond = (name: string): number => (after(name) - before(name)) / (after('Timestamp') - before('Timestamp'));
  const most = Math.max(...counts.map(perSecond));
  expect(most).toBeGreaterThan(0);
  expect(most).toBeLessThan(1.5);
  expect(await page.evaluate(() => document.getAnimations().length)).toBe(0);
  expect(await page.locator('*').count()).toBeLessThan(1_000);
  await page.close();
});

test('kills a node by keyboard alone, and reports the failover to its end', async () => {
  const page = await openPage({ viewport: laptop });
  expect(page.url()).not.toContain(token);
  const victim = await followOne(page);
  await tabTo(page, `kill ${victim}`);
  await page.keyboard.press('Enter');
  const dialog = page.getByRole('dialog');
  await expect.poll(() => dialog.textContent()).toMatch(/serves [\d,]+ sessions\. n\d, .* take over about/);
  await page.keyboard.press('Escape');
  expect(await isFocused(page, `kill ${victim}`)).toBe(true);

  await page.keyboard.press('Enter');
  await tabTo(page, `Kill ${victim}`);
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: new RegExp(`^${victim} died, its [\\d,]+ sessions survived$`) }).waitFor();
  const moves = (): Promise<readonly string[]> => page.locator('.moves li').allTextContents();
  const elsewhere = expect.stringMatching(new RegExp(` on (?!${victim},)n\\d`));
  await expect.poll(moves).toContainEqual(elsewhere);
  await page.locator('.steps .done', { hasText: `${victim} is back` }).waitFor({ timeout: 60_000 });
  await page.close();
}, 240_000);

/** Presses Tab until the button with this text has the focus, and a ring around it. */
async function tabTo(page: Page, name: string): Promise<void> {
  for (let tabs = 0; !(await isFocused(page, name)); tabs += 1) {
    if (tabs > 120) throw new Error(`no way to "${name}" by keyboard`);
    await page.keyboard.press('Tab');
  }
  expect(await page.evaluate(() => getComputedStyle(document.activeElement as Element).outlineStyle)).toBe('solid');
}

/** Follows the heaviest session; returns the node that it lives on. */
async function followOne(page: Page): Promise<string> {
  await page
    .getByRole('button', { name: /^Follow [0-9a-f]+/ })
    .first()
    .click();
  const flag = page.locator('.flag.primary');
  await flag.waitFor();
  return (await page.locator('.sessions p b').first().textContent()) ?? '';
}

const isFocused = (page: Page, name: string): Promise<boolean> =>
  page.evaluate((wanted) => document.activeElement?.textContent === wanted, name);

test('asks for a missing token, says where it is, and refuses a wrong one', async () => {
  const page = await openPage({ viewport: laptop }, '');
  await page.getByRole('button', { name: 'Scale' }).click();
  const dialog = page.getByRole('dialog');
  expect(await dialog.textContent()).toContain(join(cluster.runDir, 'admin-token'));
  await dialog.getByLabel('Token').fill('not the one');
  await dialog.getByRole('button', { name: `Run ${nodes} nodes` }).click();
  await dialog.getByText('This is not the token of this cluster.').waitFor();
  await dialog.getByLabel('Token').fill(token);
  await dialog.getByRole('button', { name: `Run ${nodes} nodes` }).click();
  await dialog.waitFor({ state: 'detached' });
  await page.close();
});

test('opens a dialog again right after it was closed', async () => {
  const page = await openPage({ viewport: laptop });
  await page.getByRole('button', { name: 'Scale' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.waitFor();
  // Before the browser has told the page that it was closed.
  await page.evaluate(() => {
    document.querySelector('dialog')?.close();
    (document.activeElement as HTMLElement).click();
  });
  await dialog.getByRole('button', { name: 'Cancel' }).click();
  await dialog.waitFor({ state: 'detached' });
  await page.close();
});

test.each([
  ['light, on a laptop', { viewport: laptop, colorScheme: 'light' }],
  ['dark, on a phone', { viewport: phone, colorScheme: 'dark' }],
] as const)('has no accessibility violation, and fits the screen: %s', async (_, options) => {
  const page = await openPage({ ...options, reducedMotion: 'reduce' });
  expect(await findBarriers(page)).toEqual([]);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(options.viewport.width);
  await page.close();
});

const rowOf = (page: Page, name: string): Locator => page.locator(`tbody:has(th b:text-is("${name}"))`);

const cellsOf = (row: Locator): Promise<Record<string, string>> =>
  row
    .locator('[data-name]')
    .evaluateAll((cells) => Object.fromEntries(cells.map((cell) => [cell.dataset['name'], cell.textContent])));

const press = (page: Page, name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();

async function confirm(page: Page): Promise<void> {
  await page.locator('dialog [type=submit]').click();
  await page.locator('dialog').waitFor({ state: 'detached' });
}

async function openMock(count: number, viewport: typeof phone): Promise<Page> {
  const mock = await serveSnapshot(busySnapshot(count));
  onTestFinished(mock.close);
  const page = await openUrl(mock.url, { viewport, reducedMotion: 'reduce' });
  onTestFinished(() => page.close());
  await page.getByText('a is up').waitFor();
  await page.locator('canvas').nth(2).waitFor();
  await page.waitForFunction(() => document.fonts.status === 'loaded');
  return page;
}

test.each([12, 32])('draws a failover among %i nodes without lines or overlapping labels', async (count) => {
  const page = await openMock(count, laptop);
  expect(await page.locator('.copies path, .moved path').count()).toBe(0);
  expect(await page.locator('.moved text').count()).toBe(count - 1);
  for (const viewport of [laptop, phone]) {
    await page.setViewportSize(viewport);
    await page.waitForFunction(
      () => document.querySelector('.map svg')?.clientWidth === document.querySelector('.map')?.clientWidth,
    );
    expect(await page.evaluate(findOverlaps)).toEqual([]);
    await page.waitForFunction(() => document.documentElement.scrollWidth === innerWidth);
  }
  if (count > 12) await press(page, `Show all ${count} nodes`);
  await rowOf(page, `n${count - 1}`).waitFor();
});

test('shows the figures and reasons of a canary, a pool and a crash, and shows markup as text', async () => {
  const page = await openMock(4, laptop);
  expect(await cellsOf(rowOf(page, 'v1'))).toMatchObject({ 'New users': '95 %', 'Error rate': '0.01 %' });
  expect(await cellsOf(rowOf(page, 'v2'))).toMatchObject({ 'New users': '5 %', 'Error rate': '2.5 %', p99: '14 ms' });
  expect(await cellsOf(rowOf(page, 'n1'))).toMatchObject({
    Uptime: '90 min',
    Restarts: '3',
    '4xx/s': '1.5',
    '5xx/s': '0',
  });
  expect(await cellsOf(rowOf(page, 'a'))).toMatchObject({ 'Requests/s': '55', p50: '2 ms', '4xx': '40', Failed: '7' });
  expect(await rowOf(page, 'b').textContent()).toContain('Last failure, 10 s ago: connection refused');
  expect([await page.getByText(markup).count(), await page.locator('u').count()]).toEqual([4, 0]);
  expect(await page.locator('[data-kind=recovery] span').allTextContents()).toEqual(['a is up']);
  expect(await findBarriers(page)).toEqual([]);

  await page.getByText('1 h', { exact: true }).click();
  await waitUntil(async () => {
    await page.getByRole('img', { name: 'Requests in the last 1 h' }).hover();
    return (await page.locator('.figure').first().textContent()) === '77';
  });
});

const crashingApp = `
  import { createServer } from 'node:http';
  process.on('SIGWINCH', () => { throw new TypeError('private ${markup}'); });
  createServer((req, res) => res.end()).listen(process.env.PORT);`;

test('shows logs and errors of a real cluster only with the token, and can drain, recall, promote and restart', async () => {
  const folder = await folderWithPool();
  const app = join(folder, 'app.mjs');
  writeFileSync(app, crashingApp);
  const own = await startCluster({ app, folder, nodes: 2 });
  const page = await openUrl(`${own.adminUrl}/#token=outdated`, { viewport: laptop, reducedMotion: 'reduce' });
  onTestFinished(() => page.close());
  await fetchOnce(`${own.url}/shop`);
  process.kill((await own.status()).nodes[0]?.pid ?? Number.NaN, 'SIGWINCH');
  await page.locator('.app-error', { hasText: /^TypeError$/ }).waitFor();
  await page.getByRole('alert').getByText('limpet dashboard').waitFor();
  await press(page, 'logs n1');
  await page.getByLabel('Token').fill(readFileSync(join(own.runDir, 'admin-token'), 'utf8').trim());
  expect(await page.textContent('body')).not.toContain(markup);
  await press(page, 'Show logs');
  for (const place of ['pre', '.app-error']) await page.locator(place, { hasText: `private ${markup}` }).waitFor();
  await press(page, 'Close');

  await waitUntil(async () => (await cellsOf(rowOf(page, 'a')))['4xx'] === '1');
  for (const [button, state] of [
    ['drain b', 'drained'],
    ['undrain b', 'up'],
    ['recall next', 'drained'],
  ] as const) {
    await press(page, button);
    if (button === 'drain b') await page.getByLabel('Deadline').selectOption('now');
    await confirm(page);
    await rowOf(page, 'b').getByText(state, { exact: true }).waitFor();
  }

  await own.settled();
  await press(page, 'Rolling restart …');
  await confirm(page);
  await waitUntil(async () => (await page.locator('[data-name=Restarts]').allTextContents()).join() === '2,1');
  await page.getByText('All nodes in service are up').waitFor();
  await operate(own, 'canary', 'start', app);
  await press(page, 'recall v2');
  await confirm(page);
  await page.getByText('v2 was recalled').waitFor();
  await waitUntil(async () => (await own.status()).rollout === null);
  await operate(own, 'canary', 'start', app);
  await press(page, 'promote v2');
  await confirm(page);
  await waitUntil(async () => (await own.status()).versions.map(({ name }) => name).join() === 'v3', {
    timeout: 120_000,
    every: 500,
  });

  await press(page, 'Sign out');
  await page.getByRole('button', { name: 'Sign in' }).waitFor();
  expect(await page.textContent('body')).not.toContain(markup);
});

test('an open tab keeps its token over a restart, and does not send it to another cluster', async () => {
  const options = { nodes: 1, flags: ['--admin-port', String(await reservePort())] };
  const first = await startCluster(options);
  const page = await openUrl((await operate(first, 'dashboard')).trim(), { viewport: laptop });
  onTestFinished(() => page.close());
  await press(page, 'logs n1');
  await first.stop();
  await page.locator('.lost').waitFor();
  const again = await startCluster({ ...options, folder: first.folder });
  await page.locator('.lost').waitFor({ state: 'detached' });
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
  expect(await page.getByRole('dialog').count()).toBe(0);
  await again.stop();

  const other = await startCluster(options);
  await page.getByRole('alert').getByText('limpet dashboard').waitFor();
  await page.goto((await operate(other, 'dashboard')).trim());
  await page.getByRole('button', { name: 'Sign out' }).waitFor();
  expect(await page.getByRole('alert').count()).toBe(0);
  expect(other.output()).not.toContain('wrong token');
});

test('drops the timeline of the previous run, also if the new run has no events', async () => {
  const page = await openMock(4, laptop);
  await page.route('**/api/timeline', (route) => route.fulfill({ json: { happenings: [] } }));
  // A new token makes the page connect again.
  await page.evaluate(() => (location.hash = 'token=next'));
  await page.getByText('There are no events yet').waitFor();
});

test.each(['Scale', 'logs n1'])('drops the refusal of a token in "%s" when the tab signs in', async (button) => {
  const page = await openPage({ viewport: laptop }, '');
  onTestFinished(() => page.close());
  await page.getByRole('button', { name: button }).click();
  await page.getByLabel('Token').fill('not the one');
  await page.keyboard.press('Enter');
  const refusal = page.getByText('This is not the token');
  await refusal.waitFor();
  await page.goto(`${cluster.adminUrl}/#token=${token}`);
  await refusal.waitFor({ state: 'detached' });
  await page.getByLabel('Token').waitFor({ state: 'detached' });
});

test.each([1280, 800, phone.width])("shows the app's name beside a long headline at %i px", async (width) => {
  const snapshot = busySnapshot(4);
  const abandonedRestart = `the restart has stopped, because n2 did not start: ${'a long reason, '.repeat(12)}and its end`;
  const mock = await serveSnapshot({ ...snapshot, status: { ...snapshot.status, abandonedRestart } });
  onTestFinished(mock.close);
  const page = await openUrl(mock.url, { viewport: { width, height: 800 } });
  onTestFinished(() => page.close());
  await page.locator('.safety', { hasText: 'and its end' }).waitFor();
  const isWhole = (element: Element): boolean => element.scrollWidth <= element.clientWidth;
  for (const part of ['.app', '.safety', 'html']) expect(await page.locator(part).evaluate(isWhole), part).toBe(true);
});

const hangingApp = `
  import { createServer } from 'node:http';
  createServer((req, res) => (req.url === '/hang' ? res.write('begun') : res.end())).listen(process.env.PORT);`;

test('shows that the traffic has ended while a stop waits for a request', async () => {
  const folder = await folderWithPool();
  const app = join(folder, 'app.mjs');
  writeFileSync(app, hangingApp);
  const own = await startCluster({ app, folder, nodes: 1, flags: ['--stop-timeout', '10m'] });
  const page = await openUrl(own.adminUrl, { viewport: laptop });
  onTestFinished(() => page.close());
  const hanging = await fetch(`${own.url}/hang`);
  const readRate = (): Promise<string | null> => page.locator('.figure').first().textContent();
  await waitUntil(async () => {
    await Promise.all(Array.from({ length: 20 }, () => fetchOnce(own.url)));
    return Number(await readRate()) >= 5;
  });
  const stopped = own.stop();
  await page.getByText('The cluster is stopping').waitFor();
  await waitUntil(async () => (await readRate()) === '0', { what: 'a rate of 0' });
  expect(await page.locator('.lost').count()).toBe(0);
  await hanging.body?.cancel();
  await stopped;
});

test('replaces the chart of requests without an error when a ninth node leaves no room for its bands', async () => {
  const page = await openPage({ viewport: laptop });
  const chart = page.getByRole('img', { name: 'Requests in the last 3 min' }).locator('canvas');
  const withBands = await chart.elementHandle();
  await operate(cluster, 'scale', String(nodes + 1));
  await page.waitForFunction((canvas) => canvas?.isConnected === false, withBands);
  await chart.waitFor();
  expect(troubles).toEqual([]);
  await page.close();
});

test('says that the cluster has stopped and how old the figures are, and has had no error before', async () => {
  expect(troubles).toEqual([]);
  const page = await openPage({ viewport: phone });
  await cluster.stop();
  const alert = page.getByRole('alert').filter({ hasText: 'The cluster has stopped' });
  await alert.waitFor();
  await waitUntil(async () => /[1-9]\d* seconds? ago/.test((await alert.textContent()) ?? ''), { what: 'the age' });
  await page.close();
});
