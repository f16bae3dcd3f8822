/// <reference lib="dom" />
// `npm run screenshots [folder]`: dashboard-light.png and dashboard-dark.png, of a real cluster a moment after a kill. By default in docs/.
import { readFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { join } from 'node:path';
import { setTimeout as span } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Page } from 'playwright-core';
import { stableUptimeMs } from '../../packages/supervisor/src/rules/operations/back-off.ts';
import { openBrowser } from '../../test/support/browser.ts';
import { startCluster } from '../../test/support/cluster.ts';
// @ts-expect-error: the benchmarks have no types
import { makeUser, steadyLoad } from '../bench/cluster.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));
const target = process.argv[2] ?? join(root, 'docs');
const sessions = 240;
const perSecond = 200;
/** Until the nodes are warm, and have run long enough to be restarted at once. */
const warmMs = 45_000;
/** The nodes, the failover and the timeline, without the charts below them. */
const clip = { x: 0, y: 0, width: 1280, height: 614 };
/** A node may be back before the page has shown the takeover. */
const triesMax = 8;
const redrawMs = 1_000;

/**
 * In the page: stops its updates when it shows a takeover, because a node restarts faster than a picture is taken. The dashboard does not
 * draw while it is hidden.
 */
function freezeAtTakeover(): void {
  new MutationObserver(() => {
    const isServed = document.querySelector('.steps li:nth-child(3).done') !== null;
    if (!isServed || document.querySelectorAll('.moved:not(.over)').length < 3) return;
    Object.defineProperty(document, 'hidden', { value: true });
  }).observe(document.body, { subtree: true, childList: true, attributes: true });
}

/** Returns false if the page has missed the takeover. */
async function killAndFreeze(page: Page, adminUrl: string, token: string): Promise<boolean> {
  await page.locator('.node[data-state=serving]').nth(3).waitFor();
  const response = await fetch(`${adminUrl}/api/nodes/n2/kill`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}` },
  });
  if (!response.ok) throw new Error(await response.text());
  // A node that dies again soon is restarted with a delay.
  await span(stableUptimeMs);
  return page.evaluate(() => document.hidden);
}

// Started first, so that its start does not slow the requests in the charts.
const browser = await openBrowser();
const cluster = await startCluster({ app: join(root, 'packages/demo/dist/app.js') });
const agent = new Agent({ keepAlive: true, maxSockets: 12 });
const users = await Promise.all(Array.from({ length: sessions }, () => makeUser(cluster.url, agent)));
let isOver = false;
const load = steadyLoad(`${cluster.url}/api/counter`, users, perSecond, () => isOver, agent);
try {
  const { adminUrl } = cluster;
  const token = readFileSync(join(cluster.runDir, 'admin-token'), 'utf8').trim();
  // Without animations, so that no dot is caught half way.
  const page = await browser.newPage({ viewport: { width: 1280, height: 855 }, reducedMotion: 'reduce' });
  await page.goto(`${adminUrl}/#token=${token}`);
  await page.locator('.node[data-state=serving]').nth(3).waitFor();
  await page.evaluate(freezeAtTakeover);
  await span(warmMs);
  for (let tries = 1; !(await killAndFreeze(page, adminUrl, token)); tries += 1) {
    if (tries === triesMax) throw new Error(`n2 was back before the page showed the takeover, ${triesMax} times`);
  }
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    await page.locator(`[data-theme=${colorScheme}]`).waitFor();
    await span(redrawMs);
    await page.screenshot({ path: join(target, `dashboard-${colorScheme}.png`), clip });
  }
} finally {
  isOver = true;
  await load;
  agent.destroy();
  await browser.close();
  await cluster.stop();
}
