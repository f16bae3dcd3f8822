import { existsSync, rmSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { write } from './push-site.ts';
import { makeQuickSite } from './quick-site.ts';

/* What git and the branch say after a push. Without a cluster, a release counts as deployed when it is installed. */

describe('git push', () => {
  test('fails if nothing is deployed, and succeeds for other branches and tags', async () => {
    const { at, attempt, commit, expectAt, server, sh } = await makeQuickSite();
    const one = await commit('one');
    await sh('git push production main');
    write(at('broken'), '');
    const two = await commit('two');
    expect(await attempt('git push production main')).toMatchObject({
      code: 1,
      output: expect.stringContaining('the build has failed'),
    });
    await expectAt(one);
    expect((await attempt('git tag v2 && git push production main:draft v2')).code).toBe(0);
    expect(await sh(`${server} rev-parse draft v2`)).toBe(`${two}\n${two}\n`);
    expect((await attempt('git push production :draft')).code).toBe(0);
    rmSync(at('broken'));
    await sh('git push production main');
    await expectAt(two);

    await sh(`${server} config receive.denyNonFastForwards true`);
    expect(await sh(`git push -f production ${one}:main`)).toContain('forbids a forced push');
    await expectAt(two);
  });

  test('works from a shallow clone with --force, and a full clone can push after it', async () => {
    const { at, work, sh, commit, expectAt, server } = await makeQuickSite();
    const pushShallow = (): Promise<string> =>
      sh(`rm -rf ${at('ci')} && git clone -q --depth 1 file://${work} ${at('ci')}
        git -C ${at('ci')} push --force ${at('repo.git')} HEAD:refs/heads/main`);
    await commit('one');
    const two = await commit('two');
    // A repository that a person has made gets the setting from its first push, which git rejects.
    expect(await pushShallow()).toContain('did not accept shallow clones yet');
    expect(existsSync(at('current'))).toBe(false);
    await pushShallow();
    await expectAt(two);
    await commit('three');
    const four = await commit('four');
    write(at('broken'), '');
    expect(await pushShallow()).toContain('the build has failed');
    await expectAt(two);
    await sh(`${server} gc -q`);
    rmSync(at('broken'));
    await pushShallow();
    await expectAt(four);
    const five = await commit('five');
    await sh('git push production main');
    await expectAt(five);
    await sh(`${server} gc -q && ${server} fsck`);
  });

  test('still deploys through a post-receive hook, and can be repeated there after a refusal', async () => {
    const { at, attempt, commit, expectAt, flags, writeHook } = await makeQuickSite();
    rmSync(at('repo.git/hooks/pre-receive'));
    writeHook(flags, 'post-receive');
    const one = await commit('one');
    await attempt('git push production main');
    write(at('broken'), '');
    const two = await commit('two');
    expect((await attempt('git push production main')).output).toContain('the build has failed');
    await expectAt(one);
    rmSync(at('broken'));
    await attempt('git push production main');
    await expectAt(two);
  });
});
