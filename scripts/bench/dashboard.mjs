// The processor time of an open dashboard, in the system's Chromium.
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { openBrowser, pageSeconds } from '../../test/support/browser.ts';
import { makeUser, percentile, printTable, startCluster } from './cluster.mjs';

const [nodes, sessions] = [8, 10_000];
const [rounds, roundMs] = [5, 8_000];

async function createSessions(url) {
  const [agent, connections] = [new Agent({ keepAlive: true }), 16];
  const create = async () => {
    for (let made = 0; made < sessions / connections; made += 1) await makeUser(url, agent);
  };
  await Promise.all(Array.from({ length: connections }, create));
  agent.destroy();
}

async function shareOfCore(browser) {
  const [before, began] = [await pageSeconds(browser), performance.now()];
  await sleep(roundMs);
  return (1_000 * ((await pageSeconds(browser)) - before)) / (performance.now() - began);
}

export async function benchDashboard() {
  const cluster = await startCluster({}, ['--nodes', String(nodes)]);
  let browser = null;
  try {
    await createSessions(cluster.url);
    browser = await openBrowser();
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto((await cluster.status()).admin.url);
    await page.locator('.node[data-state=serving]').last().waitFor();
    const shares = [];
    while (shares.length < rounds) shares.push(await shareOfCore(browser));
    const percent = (share) => `${(100 * percentile(shares, share)).toFixed(1)} %`;
    printTable(`an open dashboard, ${nodes} nodes with ${sessions} idle sessions`, [
      [`of a core in ${rounds} rounds: median · largest`, `${percent(0.5)} · ${percent(1)}`],
    ]);
  } finally {
    await browser?.close();
    await cluster.stop();
  }
}
