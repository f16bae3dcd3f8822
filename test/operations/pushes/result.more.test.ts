import { existsSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { fetchOnce } from '../../support/client.ts';
import { readmeApp } from '../../support/docs/readme-app.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { limpet, makeSite, startSite, write } from './push-site.ts';

/* What git and the branch say after a push. Without a cluster, a release counts as deployed when it is installed. */

/** Its build notes the commit in `builds`, waits while `hold` exists, and fails while `broken` exists. */
async function makeQuickSite() {
  const made = await makeSite();
  const { at, sh, site } = made;
  write(
    at('build.sh'),
    `echo $SOURCE_VERSION >>${site}/builds; echo $SOURCE_VERSION >commit
    while [ -e ${site}/hold ]; do sleep 0.05; done
    [ ! -e ${site}/broken ] && mkdir -p node_modules/.bin && ln -s ${limpet} node_modules/.bin/limpet`,
  );
  const flags = `--build 'sh ${at('build.sh')}'`;
  made.writeHook(flags);
  const line = async (script: string): Promise<string> => (await sh(script)).trim();
  const read = (path: string): string => (existsSync(at(path)) ? readFileSync(at(path), 'utf8').trim() : '');
  const server = `git --git-dir=${at('repo.git')}`;
  const state = async () => ({ main: await line(`${server} rev-parse main`), current: read('current/commit') });
  return {
    ...made,
    flags,
    server,
    read,
    state,
    commit: (name: string): Promise<string> =>
      line(`echo ${name} >file && git add -A && git commit -qm ${name} && git rev-parse HEAD`),
    expectAt: async (commit: string) => expect(await state()).toEqual({ main: commit, current: commit }),
    untilBuilding: (commit: string) => waitUntil(() => read('builds').includes(commit)),
  };
}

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

  test("deploys nothing that the owner's update hook refuses", async () => {
    const { at, attempt, commit, expectAt, read, sh } = await makeQuickSite();
    const hook = at('repo.git/hooks/update');
    write(hook, `#!/bin/sh\necho "$@" >${at('asked')}\n[ "$(git log -1 --format=%s "$3")" != draft ]\n`);
    await sh(`chmod +x ${hook}`);
    const draft = await commit('draft');
    expect((await attempt('git push production main')).code).toBe(1);
    expect([read('asked'), read('builds')]).toEqual([`refs/heads/main ${'0'.repeat(40)} ${draft}`, '']);
    const final = await commit('final');
    await sh('git push production main');
    const next = await commit('draft');
    expect(await attempt('git push production main')).toMatchObject({
      code: 1,
      output: expect.stringContaining('the update hook has refused it'),
    });
    expect([read('asked'), read('builds')]).toEqual([`refs/heads/main ${final} ${next}`, final]);
    await expectAt(final);

    await sh(`git tag v1 ${draft}`);
    const good = await commit('good');
    expect(await sh('git push --atomic production main v1')).toContain('the update hook has refused refs/tags/v1');
    await expectAt(final);
    await sh('git push production main');
    await expectAt(good);
  });

  test('is refused before its build if another push has changed main, even if git is slow to move the branch', async () => {
    const { at, sh, commit, expectAt, read, untilBuilding } = await makeQuickSite();
    const one = await commit('one');
    await sh('git push production main');
    // git runs this between the pre-receive hook and the update of the branch.
    await sh(`printf '#!/bin/sh\\nsleep 2' >${at('repo.git/hooks/update')} && chmod +x ${at('repo.git/hooks/update')}`);
    const [two, three] = [await commit('two'), await commit('three')];
    write(at('hold'), '');
    const first = sh(`git push production ${two}:main`);
    await untilBuilding(two);
    const second = sh(`git push production ${three}:main >${at('said')} 2>&1 || echo failed`);
    await waitUntil(() => read('said').includes('This one waits'));
    rmSync(at('hold'));
    expect([await first, await second]).toEqual([expect.stringContaining('is accepted'), 'failed\n']);
    expect(read('said')).toContain('another push has changed main');
    expect(read('builds')).toBe(`${one}\n${two}`);
    await expectAt(two);
  });

  test.each(['git', 'the hook'])('can be repeated after %s has died during the build', async (victim) => {
    const { at, attempt, sh, commit, expectAt, read, server, untilBuilding, flags } = await makeQuickSite();
    const hook = `echo $PPID $$ >../pids\nexec ${process.execPath} ${limpet} receive ${flags} app.mjs`;
    write(at('repo.git/hooks/pre-receive'), `#!/bin/sh\n${hook}\n`);
    const one = await commit('one');
    await sh('git push production main');
    const two = await commit('two');
    write(at('hold'), '');
    const pushing = attempt(`git push production main >${at('said')} 2>&1`);
    await untilBuilding(two);
    process.kill(Number(read('pids').split(' ')[victim === 'git' ? 0 : 1]), 'SIGKILL');
    for (const name of readdirSync(at('repo.git/objects')).filter((each) => each.includes('incoming')))
      rmSync(at(`repo.git/objects/${name}`), { recursive: true });
    rmSync(at('hold'));
    expect((await pushing).code).not.toBe(0);
    // A hook that has lost its git finishes the push by itself.
    await waitUntil(() => expectAt(victim === 'git' ? two : one).then(() => true));
    await sh('git push production main');
    await expectAt(two);
    await sh(`${server} fsck`);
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

  test('succeeds even if an old release cannot be pruned', async () => {
    const { at, sh, commit, expectAt } = await makeQuickSite();
    for (let count = 0; count < 10; count++) write(at(`releases/0-old${count}/error.log`), 'written');
    // The log belongs in a folder of this name.
    write(at('left'), '');
    const one = await commit('one');
    expect(await sh('git push production main')).toContain('0-old0 could not be pruned');
    await expectAt(one);
  });

  test('prints each step once', async () => {
    const { at, work, sh, cluster, useDefaultBuild } = await startSite(2);
    useDefaultBuild();
    // Users move step by step only if the app has sessions.
    symlinkSync(join(repositoryRoot, 'node_modules'), at('node_modules'));
    write(join(work, 'app.mjs'), readmeApp);
    await sh('git commit -qam sessions && OVER=0s git push production main');
    await fetchOnce(cluster.url);
    const output = await sh('git commit -q --allow-empty -m a && OVER=4s git push production main');
    const steps = output.split('\n').flatMap((line) => /^remote: (\S.*?)\s*$/.exec(line)?.[1] ?? []);
    expect(steps.filter((step) => step.includes('are moving'))).toHaveLength(1);
    expect(steps).toEqual([...new Set(steps)]);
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
