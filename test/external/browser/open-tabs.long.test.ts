import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { BrowserContext, Page } from 'playwright-core';
import { build } from 'vite';
import { expect, onTestFinished, test } from 'vitest';
import { openBrowser } from '../../support/browser.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';

const source = fileURLToPath(new URL('../../apps/shop/', import.meta.url));
const app = join(source, 'server.mjs');
const userCount = 20;

/** Returns the folder of a release. */
async function buildRelease(name: string): Promise<string> {
  const folder = temporaryFolder();
  await build({
    root: source,
    configFile: false,
    logLevel: 'silent',
    define: { 'import.meta.env.VITE_BUILD': JSON.stringify(name) },
    plugins: [
      {
        name: 'build-in-style',
        enforce: 'pre',
        transform: (code, id) => (id.endsWith('.css') ? code.replace('BUILD', name) : null),
      },
    ],
    build: { outDir: join(folder, 'dist') },
  });
  writeFileSync(join(folder, 'build.txt'), name);
  return folder;
}

interface Tab {
  readonly page: Page;
  readonly build: string;
  readonly socketId: string;
  /** The number of the first news that was sent after it had joined. */
  readonly firstNews: number;
}

interface User {
  readonly name: string;
  readonly context: BrowserContext;
  /** The one that was loaded last comes last. */
  readonly tabs: Tab[];
  clicks: number;
}

test('keeps the tabs, sessions and sockets of 20 users through three deploys and three kills', {
  timeout: 480_000,
}, async () => {
  const releases: string[] = [];
  for (const name of ['v1', 'v2', 'v3', 'v4']) releases.push(await buildRelease(name));
  const flags = ['--keep-old', '1h', '--drain-time', '2s', '--replayable', 'POST /api/click'];
  const cluster = await startCluster({ app, nodes: 2, folder: releases[0] ?? '', flags });
  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const failures: string[] = [];

  let news = 0;
  const sendNews = async (): Promise<void> => {
    const { status } = await fetch(new URL(`/api/news/${++news}`, cluster.url), { method: 'POST' });
    expect(status).toBe(200);
  };
  async function openTab(user: User, path: string): Promise<void> {
    const page = await user.context.newPage();
    page.on('requestfailed', (request) => failures.push(`${request.url()}: ${request.failure()?.errorText}`));
    page.on(
      'response',
      (response) => response.status() >= 400 && failures.push(`${response.url()}: ${response.status()}`),
    );
    page.on('pageerror', (error) => failures.push(error.message));
    await page.goto(new URL(path, cluster.url).href, { timeout: 120_000 });
    const [build = '', socketId = ''] = await page.evaluate<string[]>(
      'shop.joined.then(() => [shop.build, shop.socket.id])',
    );
    user.tabs.push({ page, build, socketId, firstNews: news + 1 });
  }
  /** The newest tab talks to the version that it came from, and the session has each click once. */
  async function click(user: User, build = user.tabs.at(-1)?.build): Promise<void> {
    const result = await user.tabs.at(-1)?.page.evaluate('shop.click()');
    expect(result).toEqual({ build, user: user.name, clicks: ++user.clicks });
  }
  /** All users click, and news are sent, until `event` is over. */
  async function useDuring(event: Promise<unknown>, build?: string): Promise<void> {
    let isOver = false;
    const use = async (): Promise<void> => {
      do {
        await Promise.all([sendNews(), ...users.map((user) => click(user, build)), spanOf(1_000)]);
      } while (!isOver);
    };
    await Promise.all([use(), event.finally(() => (isOver = true))]);
  }
  const allTabs = (): Tab[] => users.flatMap(({ tabs }) => tabs);
  const allConnected = () =>
    waitUntil(
      async () =>
        (await Promise.all(allTabs().map(({ page }) => page.evaluate('shop.socket.connected')))).every(Boolean),
      { every: 300, timeout: 120_000 },
    );

  const users: User[] = [];
  for (let number = 0; number < userCount; number += 1) {
    const user: User = { name: `user${number}`, context: await browser.newContext(), tabs: [], clicks: 0 };
    users.push(user);
    await openTab(user, `/login/${user.name}`);
  }

  // The victims: a node of the new version, one of the oldest version, and one of a version in between.
  for (const [round, victim] of ['v2', 'v1', 'v3'].entries()) {
    await useDuring(operate(cluster, 'deploy', app, '--cwd', releases[round + 1] ?? '', '--over', '0s'));
    // Five users open a second tab, which is of the new version. Five never do.
    for (const user of users.slice(5 * round, 5 * round + 5)) {
      await openTab(user, '/');
      expect(user.tabs.map(({ build }) => build)).toEqual(['v1', `v${round + 2}`]);
    }
    const { nodes } = await cluster.status();
    const [node] = nodes
      .filter(({ version }) => version === victim)
      .sort((a, b) => b.sessions.primary - a.sessions.primary);
    const killed = await cluster.kill(node?.id ?? '');
    const isBack = async (): Promise<boolean> => {
      const status = await cluster.status();
      return status.nodes.every(({ pid, health }) => pid !== killed && health === 'alive');
    };
    const lazy = allTabs().map(async ({ page, build }) => {
      if (round > 0)
        expect(await page.evaluate(`shop.open(${round - 1})`)).toBe(`${round === 1 ? 'cart' : 'help'} of ${build}`);
    });
    await useDuring(Promise.all([waitUntil(isBack), ...lazy]).then(allConnected));
  }
  for (const { page, build } of allTabs()) {
    await page.evaluate('shop.open(0)');
    expect(await page.evaluate("getComputedStyle(document.body).getPropertyValue('--build').trim()")).toBe(build);
  }

  const dashboard = await browser.newPage();
  await dashboard.goto(cluster.adminUrl);
  await dashboard
    .getByText(/kept for open pages until/)
    .nth(2)
    .waitFor();
  await dashboard.close();

  // When the old versions end, their sockets recover at the new one.
  for (const name of ['v1', 'v2', 'v3']) await operate(cluster, 'canary', 'recall', name);
  const ended = waitUntil(async () => (await cluster.status()).versions.length === 1, { timeout: 120_000 });
  await useDuring(ended.then(allConnected), 'v4');

  for (const { page, socketId, firstNews } of allTabs()) {
    await page.waitForFunction(`shop.heard.includes(${news})`, null, { polling: 100 });
    const expected = Array.from({ length: news - firstNews + 1 }, (_, at) => firstNews + at);
    expect(await page.evaluate('[shop.socket.id, shop.heard]')).toEqual([socketId, expected]);
  }
  expect(failures).toEqual([]);
});
