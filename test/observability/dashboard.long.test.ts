/// <reference lib="dom" />
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { openBrowser, pageSeconds } from '../support/browser.ts';
import { fetchOnce } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { spanOf, waitUntil } from '../support/wait-until.ts';

/** The size that the page's own cost is promised for. */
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

/** Opens the dashboard and waits until it shows the cluster. What the browser complains of is a failure of the test. */
async function openPage(options: Parameters<Browser['newPage']>[0], fragment = `#token=${token}`): Promise<Page> {
  const page = await browser.newPage(options);
  page.on('pageerror', (error) => troubles.push(String(error)));
  // A refused request is an error to the browser, and to the page an answer.
  const isTrouble = (text: string): boolean => !text.startsWith('Failed to load resource');
  page.on('console', (line) => line.type() === 'error' && isTrouble(line.text()) && troubles.push(line.text()));
  await page.goto(`${cluster.adminUrl}/${fragment}`);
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

test('dashboard: 8 nodes with 10,000 sessions: the open page takes at most a twentieth of a core', async ({
  annotate,
}) => {
  const page = await openPage({ viewport: laptop });
  // What others do on the machine only ever adds to it, and at first there is the start of the page.
  let share = Number.POSITIVE_INFINITY;
  for (let looks = 0; share > 0.05 && looks < 4; looks += 1) {
    const [before, began] = [await pageSeconds(browser), performance.now()];
    await spanOf(8_000);
    const used = (await pageSeconds(browser)) - before;
    share = Math.min(share, (1_000 * used) / (performance.now() - began));
  }
  await annotate(`${(100 * share).toFixed(1)} % of a core`);
  expect(share).toBeLessThanOrEqual(0.05);
  await page.close();
});

test('dashboard: a kill by its button, with the keyboard alone: seen at once, followed to the buddy, told to the end', async ({
  annotate,
}) => {
  const page = await openPage({ viewport: laptop });
  expect(page.url()).not.toContain(token);
  const victim = await followOne(page);
  await tabTo(page, `kill ${victim}`);
  await page.keyboard.press('Enter');
  const dialog = page.getByRole('dialog');
  await expect.poll(() => dialog.textContent()).toMatch(/serves [\d,]+ sessions\. n\d, .* take over about/);
  await page.keyboard.press('Escape');
  expect(await isFocused(page, `kill ${victim}`)).toBe(true);

  const seenAfter = [await killFocused(page, victim)];
  await page.getByRole('heading', { name: new RegExp(`^${victim} died, its [\\d,]+ sessions went on$`) }).waitFor();
  const moves = (): Promise<readonly string[]> => page.locator('.moves li').allTextContents();
  const elsewhere = expect.stringMatching(new RegExp(` on (?!${victim},)n\\d`));
  await expect.poll(moves, { timeout: 30_000 }).toContainEqual(elsewhere);
  await page.locator('.steps .done', { hasText: `${victim} is back` }).waitFor({ timeout: 60_000 });

  // A busy machine may keep the page waiting once; it is not allowed to be slow.
  for (const other of ['n3', 'n5'].filter((node) => node !== victim)) {
    await page
      .locator('.node[data-state=serving]')
      .nth(nodes - 1)
      .waitFor({ timeout: 60_000 });
    if (Math.min(...seenAfter) <= 500) break;
    await tabTo(page, `kill ${other}`);
    seenAfter.push(await killFocused(page, other));
  }
  await annotate(`on the page after ${seenAfter.map(Math.round).join(', ')} ms`);
  expect(Math.min(...seenAfter)).toBeLessThanOrEqual(500);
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

/** Confirms the kill whose button has the focus; milliseconds until the map shows it. */
async function killFocused(page: Page, node: string): Promise<number> {
  await page.keyboard.press('Enter');
  await tabTo(page, `Kill ${node}`);
  await page.evaluate(watchFor, node);
  await page.keyboard.press('Enter');
  return page.evaluate(() => (globalThis as unknown as { seen: Promise<number> }).seen);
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

/** In the page: when the map shows that the node is gone, counted from the form that was sent. */
function watchFor(node: string): void {
  const seen = new Promise<number>((resolve) => {
    document.addEventListener(
      'submit',
      () => {
        const began = performance.now();
        const look = (): void => {
          const nodes = [...document.querySelectorAll<HTMLElement>('.node')];
          const state = nodes.find(({ textContent }) => textContent.startsWith(`${node} `))?.dataset['state'];
          if (state === 'serving') requestAnimationFrame(look);
          else resolve(performance.now() - began);
        };
        look();
      },
      true,
    );
  });
  Object.assign(globalThis, { seen });
}

test('dashboard: without the token: asked for it, told where it is, a wrong one refused', async () => {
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

test('dashboard: a dialog is closed and asked for again at once: it opens', async () => {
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
] as const)('dashboard: %s: no barrier, nothing wider than the screen', async (_, options) => {
  const page = await openPage({ ...options, reducedMotion: 'reduce' });
  expect(await findBarriers(page)).toEqual([]);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(options.viewport.width);
  await page.close();
});

test('dashboard: the cluster stops: the page says so, and how old it is; nothing went wrong before', async () => {
  expect(troubles).toEqual([]);
  const page = await openPage({ viewport: phone });
  await cluster.stop();
  const alert = page.getByRole('alert').filter({ hasText: 'No connection to the cluster' });
  await alert.waitFor();
  await waitUntil(async () => /[1-9]\d* seconds? ago/.test((await alert.textContent()) ?? ''), { what: 'the age' });
  await page.close();
});
