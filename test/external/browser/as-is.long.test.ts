/// <reference lib="dom" />
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { openBrowser } from '../../support/browser.ts';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startClusterForFile, temporaryFolder } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { hangMs, waitUntil } from '../../support/wait-until.ts';

/** The dashboard and the commands of a cluster with `--as-is` and jobs. Each test goes on from the one before it. */

const server = `require('node:http')
  .createServer((req, res) => res.setHeader('set-cookie', 'sessionid=' + crypto.randomUUID()).end())
  .listen(process.env.PORT, '127.0.0.1');`;
const jobs = ['worker: test -e broken && exit 1; exec sleep 600', 'report: 17 3 1 1 * test ! -e broken'];
/** What is true only where Limpet keeps the sessions. */
const keptSessions = /budd|takeover|session log|\d sessions?\b|no sessions?\b|Follow one|sessions are moving/i;

let browser: Browser;
let cluster: SpawnedCluster;
let page: Page;
let folder: string;
beforeAll(async () => {
  folder = temporaryFolder();
  writeFileSync(join(folder, 'server.cjs'), server);
  const flags = ['--as-is', ...jobs.flatMap((job) => ['--job', job])];
  cluster = await startClusterForFile({ app: 'node server.cjs', folder, nodes: 2, flags });
  for (let user = 0; user < 30; user += 1) await fetchOnce(cluster.url);
  browser = await openBrowser();
  page = await browser.newPage({ viewport: { width: 1280, height: 800 }, reducedMotion: 'no-preference' });
  await page.goto((await operate(cluster, 'dashboard')).trim());
});
afterAll(() => browser?.close());

const press = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();

const textOf = async (selector: string): Promise<string> => (await page.locator(selector).allTextContents()).join('\n');

const expectText = (selector: string, text: string | RegExp): Promise<void> =>
  expect.poll(() => textOf(selector), { timeout: hangMs }).toMatch(text);

async function savePicture(name: string): Promise<void> {
  const pictures = process.env.LIMPET_TEST_PICTURES;
  if (pictures) await page.screenshot({ path: join(pictures, `as-is-${name}.png`) });
}

test('neither the dashboard nor a command counts the sessions, or speaks of buddies', async () => {
  await page.locator('.map .node').first().click();
  await expectText('.chosen-node', 'n1');
  expect(await textOf('body')).not.toMatch(keptSessions);
  expect(await textOf('[data-name=Sessions]')).toBe('–\n–');
  await savePicture('quiet');
  await page.locator('.map .node').first().click();
  const status = await operate(cluster, 'status');
  expect(status).toMatch(/^n1 .* MiB +- +\d+$/m);
  for (const output of [status, await operate(cluster, 'sessions'), await operate(cluster, 'sessions', '--top')])
    expect(output).not.toMatch(keptSessions);
});

test('a death ends the sessions in the memory of the node, and gets no check mark', async () => {
  const output = await operate(cluster, 'kill', 'n1');
  await expectText('.timeline', /n1: .*back after/);
  await savePicture('death');
  expect(await textOf('body')).not.toMatch(keptSessions);
  expect(await textOf('.story')).toMatch(/n1 died.*Other nodes took over its users.*in its memory have ended/);
  expect(await textOf('.timeline [data-kind=death]')).toMatch(/n1: any sessions in its memory have ended/);
  expect(output).toContain('other nodes serve its users, and any sessions in its memory have ended');
  expect(output).not.toMatch(keptSessions);
  const isFinal = (line: string): boolean => line.includes('"event":"death"');
  await waitUntil(() => cluster.output().split('\n').some(isFinal));
  const event = JSON.parse(cluster.output().split('\n').find(isFinal) ?? '');
  expect(event).toMatchObject({ successor: 'others', sessions: null, lost: null, copiesAfterMs: null });
  expect(event.msg).not.toMatch(keptSessions);
});

test('the headline names each job that fails, its row restarts it, and its ends share a line of the timeline', async () => {
  await expectText('[data-name="Next run"]', /^\d{4}-01-01 03:17 \S+\n–$/);
  writeFileSync(join(folder, 'broken'), '');
  for (const job of ['worker', 'report']) {
    await press(`restart ${job}`);
    await press(`Restart ${job}`);
  }
  await expectText('.safety.unsafe', 'Jobs: report has failed and worker keeps failing');
  await expectText('.figures th', /report waiting\nworker failing/);
  await savePicture('jobs');
  for (const _ of ['as the events came', 'after a reload']) {
    await expectText('.timeline', /worker has ended \(exit 1\) · \d+ times/);
    expect((await textOf('.timeline')).match(/worker has ended/g)).toHaveLength(1);
    await page.reload();
  }
  await operate(cluster, 'drain', 'worker');
  await press('undrain worker');
  await press('Undrain worker');
  await page.getByRole('button', { name: 'restart worker' }).waitFor();
  await operate(cluster, 'drain', 'worker');
});

test('with smooth scrolling, the kill of the only node brings "No node serves" into view', async () => {
  await operate(cluster, 'scale', '1');
  await page.getByRole('button', { name: 'kill n2' }).waitFor({ state: 'detached' });
  await press('kill n1');
  expect(await page.evaluate(() => scrollY)).toBeGreaterThan(0);
  await page.getByLabel('Start it again').selectOption('in 2 min');
  // Where a gliding page stops depends on the frame in which the card appears. A page that is at its top by then stays there.
  const closedAt = page
    .locator('dialog')
    .evaluate((dialog) => new Promise((resolve) => dialog.addEventListener('close', () => resolve(scrollY))));
  await press('Kill n1');
  expect(await closedAt).toBe(0);
  await expectText('.nothing', /No node serves.*kept down/);
  expect(await page.evaluate(() => scrollY)).toBe(0);
  await savePicture('outage');
  await expectText('.timeline', /n1: any sessions in its memory have ended, kept down/);
  expect(await textOf('body')).not.toMatch(keptSessions);
  expect(await operate(cluster, 'status')).not.toMatch(keptSessions);
});
