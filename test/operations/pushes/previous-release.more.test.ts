import { once } from 'node:events';
import { readFileSync, realpathSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { startSite, write } from './push-site.ts';

const back = ['rollback', '--previous'];

describe('limpet rollback --previous', () => {
  test('deploys the release before the last push once, names its commit, and changes nothing if that does not start', async () => {
    const { at, sh, limpet, pushRelease, served } = await startSite(2);
    expect(await limpet(...back)).toMatchObject({ code: 1, stderr: expect.stringContaining('no previous release') });
    const [one, commit] = [realpathSync(at('current')), (await sh('git rev-parse --short HEAD')).trim()];
    await pushRelease('two');
    const two = realpathSync(at('current'));
    expect((await limpet('rollback')).stderr).toContain(`to commit ${commit} (one), run limpet rollback --previous`);
    write(at('one-is-broken'), '');
    expect(await limpet(...back)).toMatchObject({ code: 1, stderr: expect.stringContaining('no such table') });
    expect([await served(), realpathSync(at('current'))]).toEqual(['two', two]);

    rmSync(at('one-is-broken'));
    const { stdout } = await limpet(...back, '--json');
    expect(JSON.parse(stdout)).toEqual({ done: true, commit, release: one, isServing: true, isChanged: true });
    expect((await limpet('rollback')).stderr).toMatch(/no old version is kept: deploy its file/);
    const again = await limpet(...back);
    expect(again).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(`already rolled back: commit ${commit} (one) serves`),
    });
    expect([await served(), realpathSync(at('current'))]).toEqual(['one', one]);
  });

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

  test('stops for data until that is shared or left, and with one node ends the old process first', async () => {
    const { at, limpet, pushRelease, served } = await startSite(1);
    write(at('shared.txt'), 'db.json\n');
    await pushRelease('two');
    await pushRelease('three');
    const three = realpathSync(at('current'));
    for (const path of ['draft', 'orders.db', 'my notes.txt']) write(at(`current/${path}`), 'newest');
    renameSync(at('current/draft'), at('current/db.json'));
    const refusal = await limpet(...back);
    expect(refusal.stdout).toContain("add to your command: '--leave=my notes.txt' --leave=orders.db\n");
    expect([refusal.code, await served(), realpathSync(at('current'))]).toEqual([1, 'three', three]);

    write(at('shared.txt'), 'db.json\norders.db\n');
    write(at('shared/orders.db'), 'newest');
    rmSync(at('current/orders.db'));
    symlinkSync(at('shared/orders.db'), at('current/orders.db'));
    const { stdout } = await limpet(...back, '--leave=my notes.txt');
    expect(stdout).toContain('while one process stopped and the next one started');
    expect(stdout).toContain(`stay in ${three}, and are not carried over: my notes.txt`);
    expect(await served()).toBe('two');
    await pushRelease('four');
    expect(await served()).toBe('four');
    for (const file of [at('current/db.json'), at('previous/orders.db'), join(three, 'my notes.txt')])
      expect(readFileSync(file, 'utf8')).toBe('newest');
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

  test('says what to run instead without release folders', async () => {
    const { runDir } = await startCluster({ nodes: 1 });
    const result = await runLimpet([...back, '--run-dir', runDir]);
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('run limpet deploy <the old file>') });
  });
});
