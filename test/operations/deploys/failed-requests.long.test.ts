import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';

/** The old version fails while the file `migrating` exists. `shop` is the new version's code for two requests of five. */
function startSite(shop: string, flags: readonly string[] = []): Promise<SpawnedCluster> {
  const folder = temporaryFolder();
  const appOf = (code: string): string =>
    `require('node:http').createServer((req, res) => { ${code} }).listen(process.env.PORT);`;
  writeFileSync(
    join(folder, 'old.cjs'),
    appOf("res.writeHead(require('fs').existsSync('migrating') ? 500 : 200).end()"),
  );
  writeFileSync(join(folder, 'new.cjs'), appOf(`if (req.url !== '/shop') res.end(); else { ${shop} }`));
  return startCluster({ app: 'old.cjs', folder, nodes: 2, flags });
}

function visit({ url }: SpawnedCluster, perSecond: number): void {
  let clicks = 0;
  const click = () => fetchOnce(url + (clicks++ % 5 < 2 ? '/shop' : '/')).catch(() => {});
  const visitors = setInterval(click, 1_000 / perSecond);
  onTestFinished(() => clearInterval(visitors));
}

const deploy = ({ folder, runDir }: SpawnedCluster) =>
  runLimpet(['deploy', 'new.cjs', '--run-dir', runDir], { folder, timeoutMs: 240_000 });

test('rolls a broken release back after two outages that are shorter than the time between two reports of a quiet cluster', async () => {
  const cluster = await startSite('res.writeHead(500).end()');
  const migrating = join(cluster.folder, 'migrating');
  visit(cluster, 5);
  for (const _ of [1, 2]) {
    await sleep(15_000);
    writeFileSync(migrating, '');
    await sleep(5_000);
    rmSync(migrating);
  }
  expect(await deploy(cluster)).toMatchObject({ code: 1, stderr: expect.stringContaining('more than 5 %') });
});

test('rolls a release back whose hanging route takes all places of --node-requests, and serves again', async () => {
  const cluster = await startSite('', ['--node-requests', '8', '--queue-timeout', '2s', '--drain-time', '2s']);
  visit(cluster, 20);
  expect(await deploy(cluster)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('One of its routes may hang'),
  });
  expect((await fetchOnce(`${cluster.url}/shop`)).status).toBe(200);
});
