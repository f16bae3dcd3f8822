import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Download, download } from '../../packages/balancer/testing/decoding-client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('compression-app.mjs', import.meta.url));
const order = ({ url }: SpawnedCluster, headers = {}): Promise<Download> =>
  download(`${url}/orders`, { method: 'POST', headers });

/** Resolves when the client has the first part. The app sends the second once the file `gate` exists. */
async function beginReport({ url }: SpawnedCluster, gate: string): Promise<Download> {
  const report = new Download(`${url}/report?gate=${gate}`);
  await waitUntil(() => report.textSoFar === 'the first part, ', { what: 'the first part' });
  expect(report.coding).toBe('gzip');
  return report;
}

test('--compress cuts a stream at a kill, repeats a stored response in any coding, and ends a stream at a stop', async () => {
  const cluster = await startCluster({ app, nodes: 1, flags: ['--compress'] });
  const gate = join(cluster.folder, 'gate');
  const cookie = (await order(cluster)).headers['set-cookie']?.[0]?.split(';')[0];
  const keyed = { cookie, 'idempotency-key': 'a' };
  const first = await order(cluster, keyed);
  expect([first.coding, String(first.body).slice(0, 7)]).toEqual(['br', 'order 2']);

  const cut = await beginReport(cluster, gate);
  await cluster.kill('n1');
  expect(await cut.ended).toBe('cut');
  expect(() => cut.body).toThrow('unexpected end of file');
  await cluster.settled();

  for (const accepted of ['br', 'gzip', 'identity']) {
    const { coding = 'identity', body } = await order(cluster, { ...keyed, 'accept-encoding': accepted });
    expect([coding, String(body)]).toEqual([accepted, String(first.body)]);
  }

  const report = await beginReport(cluster, gate);
  const stopped = cluster.stop();
  const isRefused = () =>
    download(cluster.url).then(
      () => false,
      () => true,
    );
  await waitUntil(isRefused, { what: 'the closed port' });
  writeFileSync(gate, '');
  expect([await report.ended, String(report.body)]).toEqual(['whole', 'the first part, the second part']);
  expect(await stopped).toBe(0);
});

test('a reload turns compression on and off, and a running stream keeps its coding', async () => {
  const folder = temporaryFolder();
  const configure = (compress: boolean): void =>
    writeFileSync(join(folder, 'limpet.config.json'), JSON.stringify({ compress }));
  configure(false);
  const cluster = await startCluster({ app, nodes: 1, folder });
  const reload = async (compress: boolean): Promise<void> => {
    configure(compress);
    expect(await runLimpet(['reload', '--run-dir', cluster.runDir], { folder })).toMatchObject({ code: 0 });
    await expect.poll(async () => (await order(cluster)).coding).toBe(compress ? 'br' : undefined);
  };
  expect((await order(cluster)).coding).toBeUndefined();
  await reload(true);
  const report = await beginReport(cluster, join(folder, 'gate'));
  await reload(false);
  writeFileSync(join(folder, 'gate'), '');
  expect([await report.ended, String(report.body)]).toEqual(['whole', 'the first part, the second part']);
});
