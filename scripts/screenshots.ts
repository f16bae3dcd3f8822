// `npm run screenshots`: docs/dashboard-light.png and docs/dashboard-dark.png, of a real cluster a moment after a kill.
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as span } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Page } from 'playwright-core';
import { openBrowser } from '../test/support/browser.ts';

const root = fileURLToPath(new URL('..', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'limpet-screenshots-'));
const sessions = 240;
const perSecond = 80;
/** One of so many requests changes something, as people do. */
const readsPerWrite = 7;
/** Until the charts have something to show. */
const warmMs = 45_000;
/** A node may be back before the picture is taken. */
const triesMax = 8;

/** Each session looks at its counter in turn, or adds to it, all of them at an even pace. */
function startVisitors(url: string): () => void {
  const agent = new Agent({ keepAlive: true, maxSockets: 12 });
  const cookies = new Map<number, string>();
  let turn = 0;
  const visit = (): void => {
    const visitor = turn++ % sessions;
    const cookie = cookies.get(visitor);
    const method = cookie === undefined || turn % readsPerWrite === 0 ? 'POST' : 'GET';
    const headers = { cookie: cookie ?? '', 'content-length': 0 };
    request(`${url}/api/counter`, { method, agent, headers }, (response) => {
      const [fresh] = response.headers['set-cookie'] ?? [];
      if (fresh !== undefined) cookies.set(visitor, fresh.split(';', 1)[0] ?? '');
      response.resume();
    })
      .on('error', () => {})
      .end();
  };
  const timer = setInterval(() => Array.from({ length: perSecond / 20 }, visit), 50);
  return () => {
    clearInterval(timer);
    agent.destroy();
  };
}

/** Kills `node` over the page's own button, and takes the picture while it is away. */
async function takeFailover(page: Page, node: string, file: string): Promise<boolean> {
  await page.getByRole('button', { name: `kill ${node}`, exact: true }).click();
  await page
    .getByRole('dialog')
    .getByRole('button', { name: `Kill ${node}` })
    .click();
  const isAway = (): Promise<boolean> => page.locator('.node[data-state=reviving]').isVisible();
  await page.locator('.moved:not(.over)').nth(2).waitFor({ timeout: 10_000 });
  await page.screenshot({ path: join(root, 'docs', file) });
  const wasAway = await isAway();
  await page.locator('.node[data-state=serving]').nth(3).waitFor({ timeout: 60_000 });
  return wasAway;
}

const ports = ['--port', '0', '--admin-port', '0', '--run-dir', join(folder, '.limpet'), '--log', 'json'];
const cluster = spawn(
  process.execPath,
  [join(root, 'packages/limpet/bin/limpet.js'), 'start', join(root, 'packages/demo/dist/app.js'), ...ports],
  { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] },
);
const ready = new Promise<{ readonly url: string; readonly adminUrl: string }>((resolve) => {
  let text = '';
  cluster.stdout.setEncoding('utf8').on('data', (piece: string) => {
    text += piece;
    const line = text.split('\n').find((one) => one.includes('"event":"ready"') && one.endsWith('}'));
    if (line !== undefined) resolve(JSON.parse(line));
  });
});

try {
  const { url, adminUrl } = await ready;
  const endVisitors = startVisitors(url);
  await span(warmMs);
  const token = readFileSync(join(folder, '.limpet', 'admin-token'), 'utf8').trim();
  const browser = await openBrowser();
  for (const colorScheme of ['light', 'dark'] as const) {
    const viewport = { width: 1280, height: 800 };
    // Still, so that no dot is caught half way.
    const page = await browser.newPage({ viewport, colorScheme, reducedMotion: 'reduce' });
    await page.goto(`${adminUrl}/#token=${token}`);
    await page.locator('.node[data-state=serving]').nth(3).waitFor();
    let tries = 1;
    while (!(await takeFailover(page, 'n2', `dashboard-${colorScheme}.png`))) {
      if (tries++ === triesMax) throw new Error(`n2 was back before the picture was taken, ${triesMax} times`);
    }
    await page.close();
  }
  await browser.close();
  endVisitors();
} finally {
  cluster.kill('SIGTERM');
  await new Promise((resolve) => cluster.once('close', resolve));
  rmSync(folder, { recursive: true, force: true });
}
