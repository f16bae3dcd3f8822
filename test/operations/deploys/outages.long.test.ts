import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';

const appOf = (fails: string): string =>
  `require('node:http').createServer((req, res) => res.writeHead(${fails} ? 500 : 200).end()).listen(process.env.PORT);`;

test('rolls a broken release back after two outages that are shorter than the time between two reports of a quiet cluster', async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'old.cjs'), appOf("require('node:fs').existsSync('migrating')"));
  writeFileSync(join(folder, 'new.cjs'), appOf("req.url === '/shop'"));
  const { url, runDir } = await startCluster({ app: 'old.cjs', folder, nodes: 2 });
  let clicks = 0;
  const visitors = setInterval(() => fetchOnce(url + (clicks++ % 5 < 2 ? '/shop' : '/')).catch(() => {}), 100);
  onTestFinished(() => clearInterval(visitors));
  // Only one outage is left out, so the first has to lie before the last 200 requests.
  // The second is shorter, or it would be left out for having most of the failures.
  for (const [soundMs, outageMs] of [
    [10_000, 7_000],
    [25_000, 5_000],
  ]) {
    await sleep(soundMs);
    writeFileSync(join(folder, 'migrating'), '');
    await sleep(outageMs);
    rmSync(join(folder, 'migrating'));
  }
  const deployed = await runLimpet(['deploy', 'new.cjs', '--run-dir', runDir], { folder, timeoutMs: 240_000 });
  expect(deployed).toMatchObject({ code: 1, stderr: expect.stringContaining('more than 5 %') });
});
