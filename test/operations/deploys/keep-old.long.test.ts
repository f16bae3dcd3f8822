import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/cases/build-app.mjs', import.meta.url));
const inPage = { 'sec-fetch-dest': 'empty' };

/** A browser. `/count` starts a session, `/` does not. */
function browse({ url }: SpawnedCluster) {
  const client = new Client(url);
  onTestFinished(() => client.close());
  const get = async (path: string, destination: string) =>
    (await client.get(path, { headers: { 'sec-fetch-dest': destination } })).body;
  return {
    client,
    load: (path: string) => get(path, 'document'),
    fetch: (path: string) => get(path, 'empty'),
    script: (build: string) => get(`/assets/${build}.js`, 'script'),
  };
}

const deploy = (cluster: SpawnedCluster, ...flags: string[]) =>
  operate(cluster, 'deploy', app, '--over', '0s', ...flags);

const untilVersions = (cluster: SpawnedCluster, nodes: Record<string, number>) =>
  waitUntil(async () => {
    const { versions } = await cluster.status();
    expect(Object.fromEntries(versions.map((one) => [one.name, one.nodes.length]))).toEqual(nodes);
    return true;
  });

describe('a deploy that keeps the old version', () => {
  test('keeps each page on its version through a kill, a second deploy and a rollback', async () => {
    const cluster = await startCluster({ app, nodes: 2, flags: ['--keep-old', '1h'] });
    const [ada, bob, guest, program] = [browse(cluster), browse(cluster), browse(cluster), browse(cluster)];
    for (const user of [ada, bob, program]) expect(await user.load('/count')).toBe('v1 1');
    expect(await guest.load('/')).toBe('v1 0');

    expect(await deploy(cluster)).toMatch(/v2 serves each page load; v1 stays (59 min|1 h) for open pages/);
    await untilVersions(cluster, { v2: 2, v1: 1 });
    expect(await operate(cluster, 'status')).toMatch(/v1 is kept for open pages, and ends in 59 min/);
    expect([await ada.fetch('/count'), await guest.fetch('/api')]).toEqual(['v1 2', 'v1 0']);
    expect((await program.client.get('/count')).body).toBe('v2 2');
    expect([await ada.load('/count'), await guest.load('/')]).toEqual(['v2 3', 'v2 0']);
    // An older tab gets its script, and the session that the old version starts for it does not replace the user's.
    for (const user of [ada, guest])
      expect([await user.script('v1'), await user.fetch('/api')]).toEqual(['// v1', expect.stringMatching(/^v2/)]);
    expect(await ada.fetch('/count')).toBe('v2 4');

    // A move that takes too long is withdrawn, or it would happen in the middle of the page that the old version has served.
    const { exceptions } = await cluster.status();
    cluster.supervisor.kill('SIGSTOP');
    const late = await bob.load('/').finally(() => cluster.supervisor.kill('SIGCONT'));
    await waitUntil(async () => {
      const status = await cluster.status();
      return status.exceptions > exceptions && status.settled;
    });
    expect([late, await bob.fetch('/api')]).toEqual(['v1 1', 'v1 1']);

    const { versions } = await cluster.status();
    const killed = await cluster.kill(versions[1]?.nodes[0] ?? '');
    await waitUntil(async () => (await cluster.status()).nodes.every(({ pid }) => pid !== killed));
    expect(await Promise.all([bob.fetch('/count'), ada.script('v1')])).toEqual(['v1 2', '// v1']);

    await deploy(cluster);
    expect([await bob.fetch('/count'), await ada.fetch('/count'), await guest.fetch('/api')]).toEqual([
      'v1 3',
      'v2 5',
      'v2 0',
    ]);
    expect([await ada.load('/count'), await ada.script('v2'), await ada.script('v1')]).toEqual([
      'v3 6',
      '// v2',
      '// v1',
    ]);

    await operate(cluster, 'rollback');
    await untilVersions(cluster, { v2: 2, v1: 1 });
    expect([await ada.fetch('/count'), await bob.fetch('/count')]).toEqual(['v2 7', 'v1 4']);
    await operate(cluster, 'canary', 'recall', 'v1');
    await untilVersions(cluster, { v2: 2 });
    expect([await bob.fetch('/count'), (await cluster.status()).exceptions]).toEqual(['v2 5', 0]);
    const refused = await runLimpet(['rollback', '--run-dir', cluster.runDir], { folder: cluster.folder });
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining('no old version is kept')]);

    // These sessions were made by a version that is gone.
    await deploy(cluster, '--name', 'broken');
    expect([await bob.fetch('/count'), await ada.load('/count')]).toEqual(['v2 6', 'broken 8']);
  });

  test('lets streams finish, rolls back a failing version, and ends the old one under the next supervisor', async () => {
    const flags = ['--drain-time', '1s'];
    const cluster = await startCluster({ app, nodes: 3, flags });
    const [ada, bob] = [browse(cluster), browse(cluster)];
    for (const user of [ada, bob]) await user.load('/count');
    const download = await fetch(new URL('/download', cluster.url), {
      headers: { ...inPage, cookie: ada.client.cookieHeader },
    });
    const socket = new WebSocket(cluster.url.replace('http', 'ws'), {
      origin: cluster.url,
      headers: { cookie: bob.client.cookieHeader },
    });
    onTestFinished(() => socket.terminate());
    await once(socket, 'open');

    const words = [
      'deploy',
      app,
      '--name',
      'broken',
      '--nodes',
      '1',
      '--keep-old',
      '1h',
      '--over',
      '1h',
      '--run-dir',
      cluster.runDir,
    ];
    let isOver = false;
    const failing = runLimpet(words, { folder: cluster.folder, timeoutMs: 120_000 }).finally(() => {
      isOver = true;
    });
    const visitor = browse(cluster);
    await waitUntil(async () => (await visitor.load('/broken')) && isOver);
    expect(await failing).toMatchObject({ code: 1, stderr: expect.stringContaining('broken was rolled back') });

    await deploy(cluster, '--keep-old', '1h', '--nodes', '1');
    // A node without a stream has stopped, so the drain time is over.
    await waitUntil(async () => (await cluster.status()).nodes.length < 4);
    socket.send('which version?');
    expect(String((await once(socket, 'message'))[0])).toBe('v1');
    await ada.fetch('/finish');
    expect(await download.text()).toBe('v1 begins, v1 ends');
    await untilVersions(cluster, { v2: 1, v1: 1 });

    await deploy(cluster, '--keep-old', '4s');
    cluster.supervisor.kill('SIGKILL');
    await cluster.ended();
    // Nobody can move the session, so the page comes from the version that has it.
    expect(await bob.load('/count')).toBe('v1 2');
    const next = await startCluster({ app, nodes: 3, flags, folder: cluster.folder, waitReady: false });
    await waitUntil(() => next.adminUrl);
    await untilVersions(next, { v3: 1, v1: 1 });
    expect([await ada.fetch('/count'), await bob.load('/count')]).toEqual(['v1 2', 'v3 3']);
  });
});
