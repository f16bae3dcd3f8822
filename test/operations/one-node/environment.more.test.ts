import { describe, expect, test } from 'vitest';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { startSite } from './env-site.ts';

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
