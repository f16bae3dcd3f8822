import { readdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { fetchOnce } from '../../support/client.ts';
import { readmeApp } from '../../support/docs/readme-app.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { limpet, startSite, write } from './push-site.ts';
import { makeQuickSite } from './quick-site.ts';

describe('git push', () => {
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
});
