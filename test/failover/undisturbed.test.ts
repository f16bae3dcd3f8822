import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readOpenFilesMax } from '@limpet/system';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { waitUntil } from '../support/wait-until.ts';

/** Responds with the number of requests that Node's server has parsed, as a tracing agent would count them. */
const app = `
let requests = 0;
require('node:diagnostics_channel').subscribe('http.server.request.start', () => (requests += 1));
require('node:http').createServer((req, res) => res.end(String(requests))).listen(process.env.PORT);
`;

test("measures a failover without a request to the app's server, and has room for many connections from the start", async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.cjs'), app);
  const cluster = await startCluster({ nodes: 2, folder, app: join(folder, 'app.cjs') });
  const { nodes, balancers } = await cluster.settled();
  // Only Linux shows the table of descriptors.
  for (const { pid } of Number.isFinite(readOpenFilesMax()) ? [...nodes, ...balancers] : []) {
    const size = Number(/^FDSize:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]);
    expect(size).toBeGreaterThan(Math.min(2_048, readOpenFilesMax() / 2));
    expect(Math.max(...readdirSync(`/proc/${pid}/fd`).map(Number))).toBeLessThan(256);
  }
  await cluster.kill('n2');
  const isMeasured = async () => ((await cluster.status()).lastDeaths[0]?.servedAfterMs ?? 0) > 0;
  await waitUntil(isMeasured, { what: 'the time until users are served again' });
  const { stdout } = await runLimpet(['curl', 'n1', '/', '--run-dir', cluster.runDir]);
  expect(stdout.trim()).toBe('1');
});
