import { existsSync, readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { limpet, makeSite, write } from './push-site.ts';

/** Its build notes the commit in `builds`, waits while `hold` exists, and fails while `broken` exists. */
export async function makeQuickSite() {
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
