import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';

const app =
  "require('node:http').createServer((req, res) => res.writeHead(req.url === '/feed' ? 502 : 200).end()).listen(process.env.PORT);";

test('rolls a deploy back for a route that fails in both versions only if --errors is given', async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.cjs'), app);
  const cluster = await startCluster({ app: 'app.cjs', folder, nodes: 2 });
  async function deploy(...flags: string[]) {
    let hasEnded = false;
    const result = runLimpet(['deploy', ...flags, '--run-dir', cluster.runDir], { timeoutMs: 240_000 }).finally(() => {
      hasEnded = true;
    });
    while (!hasEnded) for (const path of ['/', '/', '/', '/feed']) await fetchOnce(cluster.url + path);
    return result;
  }
  expect(await deploy('--over', '1h', '--errors', '5')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('more than 5 %'),
  });
  expect(await deploy('--over', '1s')).toMatchObject({ code: 0 });
});
