import { readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { limpet, makeSite, write } from './push-site.ts';

/* test/external/service/layouts.long.test.ts has the same as a service, with pnpm. */

/** It saves `db.json` by rename, as lowdb does. */
const app = `import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
createServer((req, res) => {
  if (req.url === '/save') writeFileSync('db.new', readFileSync('db.json') + '+'), renameSync('db.new', 'db.json');
  res.end(readFileSync('word') + ' ' + readFileSync('db.json'));
}).listen(process.env.PORT);`;

test('an app in a subfolder of a workspace is built, migrated, served and rolled back there, and keeps its data', async () => {
  const build = `mkdir -p node_modules/.bin web/dist && ln -s ${limpet} node_modules/.bin/limpet && cp build/api/word web/dist/word.txt`;
  // The name of a folder above the app must not make its data look like the output of a build.
  const { at, work, sh, useDefaultBuild, ...site } = await makeSite({
    'package.json': JSON.stringify({ scripts: { build } }),
    'build/api/package.json': '{}',
    'build/api/app.mjs': app,
  });
  const push = (word: string): Promise<string> => {
    write(join(work, 'build/api/word'), word);
    return sh(`git add -A && git commit -q --allow-empty -m ${word} && OVER=0s git push production main`);
  };
  write(at('shared/db.json'), 'data');
  write(at('shared.txt'), 'db.json\n');
  useDefaultBuild('--app-dir api');
  expect(await push('one')).toMatch(/the commit has no folder api\..*--app-dir/);
  useDefaultBuild('--app-dir ./build/api/');
  expect(await push('one')).toMatch(/npm ci .*top folder.*is accepted/s);

  const folder = at('current/build/api');
  const cluster = await startCluster({
    app: join(folder, 'app.mjs'),
    nodes: 1,
    folder: at('.'),
    flags: ['--static', '../../web/dist'],
    through: (command) => ['sh', '-c', 'cd "$0" && exec "$@"', folder, ...command],
  });
  const get = async (path: string): Promise<string> => (await fetchOnce(new URL(path, cluster.url).href)).body;
  expect([await get('/save'), await get('/word.txt')]).toEqual(['one data+', 'one']);

  useDefaultBuild(`--app-dir build/api --migrate 'pwd -P >${at('migrated-in')}'`);
  expect(await push('two')).toContain('is accepted');
  expect([await get('/save'), await get('/word.txt')]).toEqual(['two data++', 'two']);
  expect(readFileSync(at('migrated-in'), 'utf8').trim()).toBe(realpathSync(folder));

  expect(await site.limpet('rollback', '--previous')).toMatchObject({ code: 0 });
  expect([await get('/'), await get('/word.txt')]).toEqual(['one data++', 'one']);

  for (const path of ['build/api/orders.csv', 'orders.csv']) write(at(`current/${path}`), 'order');
  expect(await push('three')).toMatch(
    /cannot share \.\.\/\.\.\/orders\.csv, which is outside.*-o leave=\.\.\/\.\.\/orders\.csv -o leave=orders\.csv/s,
  );
});
