/// <reference lib="dom" />
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startMemcached, startRedis } from '../../../packages/session/testing/server.ts';
import { openBrowser } from '../../support/browser.ts';
import { fetchOnce } from '../../support/client.ts';
import type { SpawnedCluster } from '../../support/cluster.ts';
import { ideas, run, startDemo } from '../../support/docs/readme-ideas.ts';
import { hangMs, waitUntil } from '../../support/wait-until.ts';
import { findOverlaps } from './overlaps.ts';

/** Each row of the README's table of ideas, as its reader sees it. With `LIMPET_TEST_PICTURES=<folder>`, the pages are saved as pictures. */

const [replica, federation, bloat, canary, repository, noState] = ideas;
const screens = { laptop: { width: 1280, height: 855 }, phone: { width: 375, height: 812 } };
const eventually = { timeout: hangMs };

let browser: Browser;
beforeAll(async () => {
  browser = await openBrowser();
});
afterAll(() => browser?.close());

/** Each page is a browser of its own, with its own cookies. */
async function open(url: string): Promise<Page> {
  const page = await browser.newPage({ viewport: screens.laptop, reducedMotion: 'reduce' });
  onTestFinished(() => page.close());
  await page.goto(url);
  return page;
}

async function openDashboard(cluster: SpawnedCluster): Promise<Page> {
  const page = await open(/http:\S+/.exec(await run(cluster, 'npm run dashboard'))?.[0] ?? '');
  await page.locator('.node').first().waitFor();
  return page;
}

async function signIn({ url }: SpawnedCluster): Promise<Page> {
  const page = await open(url);
  await page.getByLabel('Account name').fill('ann');
  await press(page, 'Sign in');
  return page;
}

/** Presses a button of the demo, and waits for the page that it leads to. */
async function press(page: Page, name: string | RegExp): Promise<void> {
  await Promise.all([page.waitForEvent('load'), page.getByRole('button', { name }).click()]);
}

const textOf = async (page: Page, selector: string): Promise<string> =>
  (await page.locator(selector).allInnerTexts()).join('\n').replaceAll('\u00a0', ' ');

const expectText = (page: Page, selector: string, text: string | RegExp): Promise<void> =>
  expect.poll(() => textOf(page, selector), eventually).toMatch(text);

/** On both screens, nothing is wider than the window, and no label of the map covers another. */
async function expectTidy(page: Page, name: string): Promise<void> {
  const folder = process.env.LIMPET_TEST_PICTURES;
  for (const screen of ['phone', 'laptop'] as const) {
    await page.setViewportSize(screens[screen]);
    await page.waitForFunction(
      () =>
        document.documentElement.scrollWidth === innerWidth &&
        document.querySelector('.map svg')?.clientWidth === document.querySelector('.map')?.clientWidth,
    );
    if (folder) await page.screenshot({ path: join(folder, `${name}-${screen}.png`), fullPage: screen === 'laptop' });
    expect(await page.evaluate(findOverlaps), `${name} on a ${screen}`).toEqual([]);
  }
}

/** Makes sessions, in place of `npm run load`. Returns a function that asks each of them for its node. */
async function makeUsers({ url }: SpawnedCluster): Promise<() => Promise<readonly string[]>> {
  const cookies: string[] = [];
  while (cookies.length < 200) {
    const { headers } = await fetchOnce(`${url}/api/counter`, { method: 'POST' });
    cookies.push(headers['set-cookie']?.[0]?.split(';')[0] ?? '');
  }
  return async () => {
    const nodes: string[] = [];
    for (const cookie of cookies)
      nodes.push(JSON.parse((await fetchOnce(`${url}/api/counter`, { headers: { cookie } })).body).node);
    return nodes;
  };
}

const readBadges = (page: Page): Promise<Record<string, string>> =>
  page
    .locator('.map [data-node]')
    .evaluateAll((all) => Object.fromEntries(all.map((one) => [one.getAttribute('data-node'), one.textContent])));

/** The badges that the users' own responses call for. */
function badgesBetween(before: readonly string[], after: readonly string[]): Record<string, string> {
  const countAt = (nodes: readonly string[], node: string): number => nodes.filter((one) => one === node).length;
  const gains = [...new Set([...before, ...after])].map(
    (id) => [id, countAt(after, id) - countAt(before, id)] as const,
  );
  return Object.fromEntries(
    gains.flatMap(([id, gain]) => (gain === 0 ? [] : [[id, gain > 0 ? `+${gain}` : `−${-gain}`]])),
  );
}

test("replica: a killed node's sessions spread over all other nodes, and return to it", async () => {
  const cluster = await startDemo('npm start', 4);
  const sessions = (await (await makeUsers(cluster))()).filter((node) => node === 'n1').length;
  const dashboard = await openDashboard(cluster);
  await expectText(dashboard, '.legend', 'the wider the band');
  const chosen = await openDashboard(cluster);
  await chosen.locator('.map .caption').first().click();
  await expect.poll(() => chosen.locator('.chosen text').first().textContent(), eventually).toMatch(/^≈\d+$/);
  await run(cluster, replica?.command ?? '');
  await expectText(dashboard, '.story h2', `n1 died, its ${sessions} sessions survived`);
  await expectText(dashboard, '.took', /^\d+ to n2\s+\d+ to n3\s+\d+ to n4$/);
  await expectText(dashboard, '.timeline', new RegExp(`${sessions} sessions moved from n2 \\(\\d+\\), .* to n1\n`));
  expect(await readBadges(dashboard)).toMatchObject({ n1: `+${sessions}`, n2: expect.stringMatching(/^−\d+$/) });
  await expectTidy(dashboard, 'return-4');
});

test('federation: a scale, a drain and a return show exactly what each node has gained or given up', async () => {
  const cluster = await startDemo('npm start', 4);
  const findNodes = await makeUsers(cluster);
  const dashboard = await openDashboard(cluster);
  let before = await findNodes();
  const expectGains = async (command: string): Promise<Record<string, string>> => {
    await run(cluster, command);
    const after = await findNodes();
    const badges = badgesBetween(before, after);
    before = after;
    await expect.poll(() => readBadges(dashboard), eventually).toEqual(badges);
    return badges;
  };

  const scaled = await expectGains(federation?.command ?? '');
  expect([scaled.n5?.[0], scaled.n6?.[0]]).toEqual(['+', '+']);
  await expectText(dashboard, '.timeline', /\d+ sessions moved from n1 \(\d+\), .* to n[56]/);
  await expectText(dashboard, '.legend', 'sessions gained or given up since');
  expect(await textOf(dashboard, '.legend')).not.toContain('band');

  const drained = await expectGains('npm run drain -- n2');
  await expectText(dashboard, '.timeline', `${drained.n2?.slice(1)} sessions moved from n2 to n1 (`);
  await expectGains('npm run undrain -- n2');
  await expectGains('npm run scale -- 7');
  await expectTidy(dashboard, 'scale-7');

  for (const node of ['n1', 'n3']) await run(cluster, `npm run kill -- ${node} --for 5m`);
  await expectText(dashboard, '.story h2', /^n3 died, .* survived/);
  expect(Object.keys(await readBadges(dashboard))).toEqual(['n2', 'n4', 'n5', 'n6', 'n7']);
  await expectTidy(dashboard, 'kills-7');
});

test('bloat: the session grows, is named with its attribute, is whole after a refusal, and shrinks', async () => {
  const cluster = await startDemo('npm start', 2);
  const [page, dashboard] = [await signIn(cluster), await openDashboard(cluster)];
  await signIn(cluster);
  expect(bloat?.seen).toMatch(/"Grow it".*`ballast`.*1 MiB/);
  for (let presses = 0; presses < 3; presses += 1) await press(page, 'Grow it');
  await expectText(page, '[data-size]', /^7\d\d\.\d KiB$/);
  const [, hash] = /attributes\n(\w+) +n\d +78\d,\d+ +ballast 78/.exec(await run(cluster, bloat?.command ?? '')) ?? [];
  await expectText(dashboard, '.heavy li:first-child', new RegExp(`${hash}.*768.0 KiB in ballast`, 's'));
  await expectTidy(dashboard, 'bloat-dashboard');

  await press(page, 'Grow it');
  await expectText(page, '[role=alert]', /would exceed 1 MiB.*nothing was added.*Shrink it.*Your session is whole/s);
  expect((await page.reload())?.status()).toBe(200);
  await expectTidy(page, 'bloat-page');
  const refusedAt = page.url();
  await page.goto(cluster.url);
  await expectText(page, '[data-size]', /^7\d\d\.\d KiB$/);
  await press(page, 'Shrink it');
  await expectText(page, '[data-size]', /^1\.\d KiB$/);
  expect(await textOf(page, '.who')).toBe('ann');
  await page.goto(refusedAt);
  expect(await page.getByRole('alert').count()).toBe(0);
});

test('canary: new visitors get either version, one browser can see both, and a promotion ends it', async () => {
  const cluster = await startDemo('npm start', 2);
  const page = await signIn(cluster);
  await run(cluster, canary?.command ?? '');
  const seesCanary = async (visitor: Page): Promise<boolean> => (await textOf(visitor, 'footer')).includes('app v2');
  const seen = new Set<boolean>();
  await waitUntil(async () => seen.add(await seesCanary(await signIn(cluster))).size === 2, { what: 'both versions' });

  const [link, promote] = ['npm run canary -- link --to v2', 'npm run canary -- promote v2'];
  for (const version of ['v2', 'v1', 'v2']) {
    await page.goto(/http:\S+/.exec(await run(cluster, link.replace('v2', version)))?.[0] ?? '');
    await page.reload();
    expect([await seesCanary(page), await textOf(page, '.who')]).toEqual([version === 'v2', 'ann']);
  }
  await run(cluster, promote);
  await page.reload();
  expect([await textOf(page, 'footer'), await textOf(page, '.who')]).toEqual([
    expect.stringContaining('app v3'),
    'ann',
  ]);
});

/** Presses the kill button, and expects the death of the node that it has named. */
async function pressKill(page: Page, cluster: SpawnedCluster): Promise<string> {
  const node = /Kill (n\d)/.exec(await textOf(page, '.cluster'))?.[1] ?? '';
  await press(page, `Kill ${node}`);
  expect((await cluster.status()).lastDeaths.at(-1)?.node).toBe(node);
  return node;
}

test.each([
  ['Redis', startRedis, 'redis'],
  ['memcached', startMemcached, 'memcached'],
] as const)(
  'repository: the page and the dashboard name %s, and a session survives a kill',
  async (name, start, scheme) => {
    const server = await start();
    onTestFinished(() => server.stop());
    const cluster = await startDemo(`${repository?.command.replace('redis', scheme)}:${server.port}`, 2);
    const [page, dashboard] = [await signIn(cluster), await openDashboard(cluster)];
    await expectText(page, '.cluster', `Your session is in ${name}`);
    await expectText(dashboard, '.legend', new RegExp(`Sessions are in ${name} \\(.*:${server.port}`));

    const node = await pressKill(page, cluster);
    await expectText(page, '#banner', new RegExp(`^${node} died .* has read your session from ${name}.* is whole`));
    await expectText(
      dashboard,
      '.story',
      new RegExp(`^${node} died, its sessions are in ${name}.*Sessions are in ${name}`, 's'),
    );
    for (const one of [page, dashboard]) expect(await textOf(one, 'body')).not.toMatch(/budd/i);
    await expectTidy(dashboard, `${name}-dashboard`);
  },
);

test('no state: any node serves, the page shows the size of the cookie, and the button kills the node that it names', async () => {
  const cluster = await startDemo(noState?.command ?? '', 4);
  const [page, dashboard] = [await signIn(cluster), await openDashboard(cluster)];
  const { name, value } = (await page.context().cookies()).find((one) => one.name === 'JSESSIONID') ?? {};
  const size = `${name}=${value}`.length.toLocaleString('en');
  await expectText(
    page,
    '.cluster',
    `Any node can serve you: your session is in an encrypted cookie of ${size} bytes.`,
  );
  const panel = await textOf(page, '.cluster');
  expect(panel).toContain('only when you submit a form, so viewing pages does not extend your session');
  const readPoll = async (): Promise<string> => (await (await page.waitForResponse('**/api/me')).json()).node;
  const named = /Kill (n\d)/.exec(panel)?.[1];
  await waitUntil(async () => (await readPoll()) !== named, { what: 'another node' });
  expect([await textOf(page, '.cluster'), await page.locator('#banner').isHidden()]).toEqual([panel, true]);
  expect(await textOf(page, '[data-fact=node]')).toBe(`answered by ${named}`);

  for (let presses = 0; presses < 3; presses += 1) {
    const node = await pressKill(page, cluster);
    await expectText(page, '#banner', new RegExp(`^${node} died .* your session is in your cookie\\.$`));
  }
  await expectText(dashboard, '.story', /died, its sessions are in cookies.*encrypted cookie/s);
  for (const one of [page, dashboard]) expect(await textOf(one, 'body')).not.toMatch(/budd/i);
  await expectTidy(page, 'sealed-page');
  await expectTidy(dashboard, 'sealed-dashboard');
});
