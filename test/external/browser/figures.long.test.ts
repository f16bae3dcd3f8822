/// <reference lib="dom" />
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { openBrowser } from '../../support/browser.ts';
import { fetchOnce } from '../../support/client.ts';
import { counterApp, type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { hangMs, spanOf } from '../../support/wait-until.ts';

/** What the dashboard and `limpet status` say while figures are not current. Workers put their counting off from 1,000 sessions on. */

const sessions = 1_600;

let browser: Browser;
beforeAll(async () => {
  browser = await openBrowser();
});
afterAll(() => browser?.close());

async function startWithSessions(nodes: number): Promise<readonly [SpawnedCluster, Page]> {
  const cluster = await startCluster({ nodes });
  for (let made = 0; made < sessions; made += 20)
    await Promise.all(Array.from({ length: 20 }, () => fetchOnce(`${cluster.url}/api/counter`, { method: 'POST' })));
  const page = await browser.newPage({ viewport: { width: 1280, height: 855 } });
  onTestFinished(() => page.close());
  await page.goto((await operate(cluster, 'dashboard')).trim());
  return [cluster, page];
}

const textOf = async (page: Page, selector: string): Promise<string> =>
  (await page.locator(selector).allTextContents()).join('\n');
const expectText = (page: Page, selector: string, text: string | RegExp): Promise<void> =>
  expect.poll(() => textOf(page, selector), { timeout: hangMs }).toMatch(text);
const press = (page: Page, name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();

async function savePicture(page: Page, name: string): Promise<void> {
  const folder = process.env.LIMPET_TEST_PICTURES;
  if (folder) await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
}

test('the only node: a pause shows no live figures, and a followed session waits through a kill', async () => {
  const [cluster, page] = await startWithSessions(1);
  await page.locator('.sessions').scrollIntoViewIfNeeded();
  await page.locator('.hash').first().click();
  await expectText(page, '.sessions', 'Its primary is n1');

  await operate(cluster, 'pause', 'n1');
  await expectText(page, '.node-count', '0 in service');
  await expectText(page, '[aria-labelledby=nodes] [data-name="In flight"]', /^–$/);
  expect(await operate(cluster, 'status')).toMatch(/^n1 .*paused .* -$/m);
  await press(page, 'restart n1');
  await expectText(page, 'dialog', /n1 is paused.*kills it.*without a trial/);
  await press(page, 'Cancel');
  await operate(cluster, 'resume', 'n1');

  await operate(cluster, 'kill', 'n1', '--for', '5m');
  await expectText(page, '.nothing', 'kept down');
  // Longer than the search for a session that moves.
  await spanOf(7_000);
  await expectText(page, '.sessions', 'waits for the next worker');
  const scrollUp = async (): Promise<number> => {
    await page.mouse.wheel(0, -400);
    await spanOf(100);
    return page.evaluate(() => scrollY);
  };
  await expect.poll(scrollUp, { timeout: hangMs }).toBe(0);
  await spanOf(1_500);
  expect(await page.evaluate(() => scrollY)).toBe(0);
  await savePicture(page, 'only-node-down');
  await operate(cluster, 'restart', 'n1');
  await expectText(page, '.sessions', 'Its primary is n1');
});

test('a kill, a recall and a deploy show true counts or none, and a stop names the canary that it ends', async () => {
  const [cluster, page] = await startWithSessions(2);
  await operate(cluster, 'kill', 'n1');
  await cluster.settled();
  await expectText(page, '.timeline', /of n1 moved to|serve the users of n1/);
  expect(await textOf(page, '.timeline')).not.toMatch(/of n1 moved to (n2 \(\d+\), )?n1/);
  expect(await textOf(page, '.took')).not.toMatch(/to n1/);

  await operate(cluster, 'canary', 'start', counterApp);
  await operate(cluster, 'canary', 'recall', 'v2');
  await expectText(page, '[aria-label=Versions]', /v2 was recalled at \d/);
  expect(await operate(cluster, 'status')).toMatch(/v2 was rolled back: .*ago\)/);
  let isOver = false;
  const deployed = operate(cluster, 'deploy', counterApp, '--over', '5s').finally(() => (isOver = true));
  const totals = new Set<number>();
  while (!isOver) {
    const cells = await page.locator('[aria-label=Versions] [data-name=Sessions]').allTextContents();
    if (cells.length > 0 && !cells.includes('–'))
      totals.add(cells.reduce((sum, cell) => sum + Number(cell.replace(',', '')), 0));
    await spanOf(100);
  }
  await deployed;
  expect([...totals].filter((total) => total !== sessions)).toEqual([]);
  await expectText(page, '[aria-label=Versions]', /v2 was deployed at \d/);
  await savePicture(page, 'deployed');

  await operate(cluster, 'canary', 'start', counterApp);
  expect((await runLimpet(['stop', '--run-dir', cluster.runDir])).stderr).toContain('the stop ends the canary v3');
});
