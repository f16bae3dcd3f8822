import { once } from 'node:events';
import { realpathSync } from 'node:fs';
import { createServer } from 'node:net';
import { describe, expect, test } from 'vitest';
import { back, startSite } from './push-site.ts';

describe('limpet rollback --previous', () => {
  test('returns to a kept version, skips a release that was rolled back, and keeps no node of the withdrawn one', async () => {
    const { at, cluster, limpet, pushRelease, served } = await startSite(1, '--keep-old', '15m');
    const one = realpathSync(at('current'));
    await pushRelease('two');
    await limpet('rollback');
    await pushRelease('three');
    expect((await limpet(...back)).stdout).toContain('v1 serves all users again');

    await pushRelease('four');
    await limpet('rollback');
    expect((await limpet(...back)).stdout).toMatch(/^The last push is rolled back: .*\(one\) serves/);
    expect(realpathSync(at('current'))).toBe(one);

    await pushRelease('five');
    expect((await limpet('deploy', '--over', '0s')).code).toBe(0);
    expect((await limpet(...back)).code).toBe(0);
    expect(await served()).toBe('one');
    expect((await cluster.status()).versions).toHaveLength(1);
  });

  test('waits for the lock of a push, and does not take back a release that has come meanwhile', async () => {
    const { at, limpet, pushRelease, served } = await startSite(1);
    await pushRelease('two');
    const lock = createServer().listen(at('repo.git/limpet-push.sock'));
    const rollback = limpet(...back);
    const [waiting] = await once(lock, 'connection');
    lock.close();
    await pushRelease('three');
    waiting.destroy();
    expect(await rollback).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('(three) has become the current'),
    });
    expect(await served()).toBe('three');
  });
});
