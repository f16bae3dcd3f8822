import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { reservePort } from '../../packages/session/testing/ports.ts';
import { fetchOnce } from '../support/client.ts';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

/** The admin server opens first, and the site after `delayMs`, once the file `connected` exists. The app survives any exception. */
async function writeApp(delayMs = 0) {
  const [admin, site, folder] = [await reservePort(), await reservePort(), temporaryFolder()];
  const code = `process.on('uncaughtException', () => {});
    const serve = (name, ...where) => require('http').createServer((_, res) => res.end(name)).listen(...where);
    const openSite = () => (require('fs').existsSync('connected') ? serve('site', ${site}) : setTimeout(openSite, 20));
    serve('admin', ${admin}, 'localhost');
    setTimeout(openSite, ${delayMs});`;
  writeFileSync(join(folder, 'app.cjs'), code);
  const connect = (): void => writeFileSync(join(folder, 'connected'), '');
  return { options: { folder, app: 'app.cjs', nodes: 1 }, site, connect };
}

test('refuses an app whose first server is on loopback and whose second is not, until --app-port names the site', async () => {
  const { options, site, connect } = await writeApp();
  connect();
  const refused = await startCluster({ ...options, waitReady: false, flags: ['--ready-timeout', '6s'] });
  expect([await refused.ended(), refused.output()]).toEqual([1, expect.stringContaining(`--app-port ${site}`)]);
  const cluster = await startCluster({ ...options, flags: ['--app-port', String(site)] });
  expect((await fetchOnce(cluster.url)).body).toBe('site');
});

test('stops serving the server on loopback when the other one opens later, also in the next worker', async () => {
  const { options, site, connect } = await writeApp(1_000);
  const cluster = await startCluster({ ...options, flags: ['--deadline', '100ms', '--ready-timeout', '6s'] });
  connect();
  await waitUntil(() => cluster.output().includes(`--app-port ${site}`));
  await waitUntil(() => cluster.events.some(({ event }) => event === 'start-failed'));
  expect(cluster.events.filter(({ event }) => event === 'node-ready')).toHaveLength(1);
});
