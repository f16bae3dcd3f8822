import { describe, expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { app, startSite } from './env-site.ts';

describe('the old version after a deploy with a bad --env-file', () => {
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
