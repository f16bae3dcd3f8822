import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { hangMs, waitUntil } from '../../support/wait-until.ts';

const app = `const { KEY, PORT } = process.env;
  if (!KEY) throw new Error('KEY is missing');
  const cache = [];
  require('node:http').createServer((req, res) => {
    if (req.url === '/grow') cache.push(Buffer.alloc(300e6, 1));
    res.end(KEY);
  }).listen(PORT);`;

async function startSite(nodes: number, flags: readonly string[] = []) {
  const folder = temporaryFolder();
  const write = (name: string, text: string): void => writeFileSync(join(folder, name), text);
  for (const release of ['one', 'two']) {
    mkdirSync(join(folder, release));
    write(`${release}/app.cjs`, app);
  }
  write('start.env', 'KEY=first');
  const cluster = await startCluster({
    app: 'one/app.cjs',
    folder,
    nodes,
    flags: ['--env-file', 'start.env', ...flags],
  });
  return {
    cluster,
    write,
    page: async (): Promise<string> => (await fetchOnce(cluster.url)).body,
    async failReload(): Promise<void> {
      const stdout = expect.stringMatching(/environment has changed; not applied.*limpet restart/);
      expect(await runLimpet(['reload', '--run-dir', cluster.runDir], { folder })).toMatchObject({ code: 1, stdout });
    },
    async failDeploy(...words: string[]): Promise<void> {
      const deploy = await runLimpet(['deploy', ...words, '--run-dir', cluster.runDir], {
        folder,
        timeoutMs: 2 * hangMs,
      });
      expect(deploy).toMatchObject({ code: 1, stderr: expect.stringContaining('KEY is missing') });
      await cluster.settled();
    },
  };
}

describe('the old version after a deploy with a bad --env-file', () => {
  test('comes back on one node with its own values, until a reload or a restart reads the corrected file', async () => {
    const { cluster, write, page, failDeploy, failReload } = await startSite(1);
    write('start.env', 'KYE=second');
    await failDeploy('two/app.cjs');
    expect(await page()).toBe('first');
    await failReload();
    expect(await page()).toBe('first');
    write('start.env', 'KEY=first');
    expect(await operate(cluster, 'reload')).not.toContain('environment');
    write('start.env', 'KEY=second');
    await operate(cluster, 'reload');
    await waitUntil(async () => (await page()) === 'second');
    write('start.env', 'KEY=third');
    await operate(cluster, 'restart');
    expect(await page()).toBe('third');
  });

  test('keeps its values when --max-memory restarts its node', async () => {
    const { cluster, write, page, failDeploy } = await startSite(1, ['--max-memory', '300m']);
    write('start.env', 'KYE=second');
    await failDeploy();
    const incarnation = async () => (await cluster.status()).nodes[0]?.incarnation;
    const before = await incarnation();
    await fetchOnce(`${cluster.url}/grow`);
    await waitUntil(async () => (await page()) !== 'first' || (await incarnation()) !== before);
    expect(await page()).toBe('first');
  });

  test('replaces its dead workers, also if the file is that of its own deploy', async () => {
    const { cluster, write, page, failDeploy } = await startSite(2);
    write('deploy.env', 'KEY=second');
    await operate(cluster, 'deploy', 'two/app.cjs', '--over', '0s', '--env-file', 'deploy.env');
    write('deploy.env', 'KEY=');
    await failDeploy('--over', '0s');
    for (const { id } of (await cluster.status()).nodes) await cluster.kill(id);
    await cluster.settled();
    expect(await page()).toBe('second');
  });
});

describe('a reload after a refused deploy', () => {
  test('starts no worker while a refused file is left, and applies a setting once all are restored', async () => {
    const { cluster, write, page, failDeploy, failReload } = await startSite(1);
    const files = { 'one/app.cjs': `require('./part.cjs'); ${app}`, 'one/part.cjs': '' };
    for (const [name, text] of Object.entries(files)) write(name, text);
    await operate(cluster, 'restart');
    const pids = async () => (await cluster.status()).nodes.map(({ pid }) => pid);
    const before = await pids();
    for (const name of Object.keys(files)) write(name, "throw new Error('KEY is missing');");
    await failDeploy();
    expect(await operate(cluster, 'reload')).toContain('a reload does not load code');
    write('start.env', 'KEY=third');
    for (const [name, text] of Object.entries(files)) {
      await failReload();
      expect([await page(), await pids()]).toEqual(['first', before]);
      write(name, text);
    }
    await operate(cluster, 'reload');
    expect([await page(), await operate(cluster, 'reload')]).toEqual([
      'third',
      expect.stringContaining('nothing has changed'),
    ]);
  });
});
