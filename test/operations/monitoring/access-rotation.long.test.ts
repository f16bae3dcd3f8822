import { existsSync, readFileSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { waitUntil } from '../../support/wait-until.ts';

test('an access log of 1 GiB is moved away, and the balancer goes on in a new file', async () => {
  const cluster = await startCluster({ nodes: 1, flags: ['--access-log', 'json'] });
  const file = join(cluster.runDir, 'logs', 'access.log');
  const waitForLine = (path: string) =>
    waitUntil(async () => {
      await fetchOnce(new URL(path, cluster.url));
      return existsSync(file) && readFileSync(file, 'utf8').includes(`"path":"${path}"`);
    });
  await waitForLine('/before');
  // The file is sparse, so it takes no room.
  truncateSync(file, 1024 ** 3);
  await waitUntil(() => existsSync(`${file}.1`), { what: 'the rotation' });
  await waitForLine('/after');
  expect(statSync(`${file}.1`).size).toBeGreaterThanOrEqual(1024 ** 3);
});
