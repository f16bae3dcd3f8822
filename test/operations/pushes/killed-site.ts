import { existsSync, readdirSync, readFileSync, realpathSync, renameSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { fetchOnce } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { makeSite, write } from './push-site.ts';

/** Responds with its name and the name in its env file. It listens only while the site has no file `hold-<name>`. */
const appOf = (name: string): string => `import { existsSync } from 'node:fs';
import { createServer } from 'node:http';
while (existsSync('../../hold-${name}')) await new Promise((done) => setTimeout(done, 50));
createServer((_, res) => res.end('${name} ' + process.env.NAME)).listen(process.env.PORT);`;

/** A running site with a shared folder, to which each commit adds a file, and a shared file that the app saves by rename. */
export async function startKilledSite(nodes = 1) {
  const made = await makeSite();
  const { at, attempt, sh, site, work } = made;
  const read = (path: string): string => readFileSync(at(path), 'utf8');
  const preload = join(repositoryRoot, 'test/fixtures/kill-at-change.mjs');
  const hook = 'repo.git/hooks/pre-receive';
  write(at(hook), read(hook).replace(/^exec (\S+)/m, `echo $$$$ >../hook.pid\nexec $1 --import ${preload}`));
  write(at('shared.txt'), 'uploads\ndb.json\n');
  const commit = (name: string): Promise<string> => {
    write(join(work, 'app.mjs'), appOf(name));
    write(join(work, 'app.env'), `NAME=${name}\n`);
    write(join(work, `uploads/${name}`), name);
    return sh(`git add -A && git commit -qm ${name}`);
  };
  const push = (variables = '') => attempt(`OVER=0s ${variables} git push production main`);
  await commit('first');
  expect(await push()).toMatchObject({ code: 0 });

  const through = (command: readonly string[]) => ['sh', '-c', 'cd "$0" && exec "$@"', at('current'), ...command];
  const flags = ['--keep-deploy', '--env-file', at('current/app.env')];
  const start = () => startCluster({ app: at('current/app.mjs'), nodes, folder: site, flags, through });
  let cluster = await start();
  const served = async (): Promise<string> => (await fetchOnce(cluster.url)).body;
  return {
    ...made,
    read,
    commit,
    push,
    served,
    status: () => cluster.status(),
    save(text: string): void {
      write(at('current/db.json.tmp'), text);
      renameSync(at('current/db.json.tmp'), at('current/db.json'));
    },
    async restart(): Promise<void> {
      await cluster.stop();
      cluster = await start();
    },
    /** Expects all that a push of `name` after one of `before` leaves, if nothing interrupts it. */
    async expectFinished(name: string, before: string, saved: string): Promise<void> {
      expect([await served(), read('previous/app.env')]).toEqual([`${name} ${name}`, `NAME=${before}\n`]);
      expect(await sh(`git --git-dir=${at('repo.git')} log -1 --format=%s main`)).toBe(`${name}\n`);
      expect([read('current/db.json'), read('previous/db.json')]).toEqual([saved, saved]);
      expect(realpathSync(at(`handover/${basename(realpathSync(at('current')))}`))).toBe(at('shared'));
      expect(read(`current/uploads/${name}`)).toBe(name);
      expect([existsSync(at('pending')), existsSync(at('left'))]).toEqual([false, false]);
      const files = readdirSync(at('shared'), { recursive: true, encoding: 'utf8' });
      expect([...files, ...readdirSync(site)].filter((path) => path.includes('.new'))).toEqual([]);
    },
  };
}
