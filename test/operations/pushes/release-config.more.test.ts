import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { makeSite, write } from './push-site.ts';

/** Responds with its name, its arguments, its folder, and what a preload has set. */
const appOf = (name: string): string => `require('node:http')
  .createServer((_, res) => res.end(['${name}', ...process.argv.slice(2), require('node:fs').existsSync('package.json') ? 'top' : 'below', globalThis.preloaded ?? []].flat().join(' ')))
  .listen(process.env.PORT);`;

test('each release names its own app, and a push lists the other settings that wait', async () => {
  const { work, sh, at, site, writeHook, limpet } = await makeSite({
    'old/server.cjs': appOf('one'),
    'old/preload.cjs': "globalThis.preloaded = 'preloaded';",
    'pages/502.html': '',
  });
  const push = (config: string): Promise<string> => {
    write(join(work, 'limpet.config.yaml'), `errorPages: pages\n${config}\n`);
    return sh('git add -A && git commit -qm a && OVER=0s git push production main');
  };
  const through = (command: readonly string[]) => ['sh', '-c', 'cd "$0" && exec "$@"', at('current'), ...command];
  const start = () => startCluster({ app: null, nodes: 1, folder: site, through });
  writeHook('', 'pre-receive', '');
  await push('app: cd old && node -r ./preload.cjs server.cjs --old');
  writeHook("--migrate 'touch migrated'", 'pre-receive', '');
  let cluster = await start();
  const served = async (): Promise<string> => (await fetchOnce(cluster.url)).body;
  expect(await served()).toBe('one --old below preloaded');

  rmSync(join(work, 'old'), { recursive: true });
  write(join(work, 'src/main.cjs'), appOf('two'));
  expect(await push('')).toContain('Nothing was deployed: the release has no configuration file with an "app"');
  const moved = await push('app: src/main.cjs');
  expect(await served(), moved).toBe('two top');
  expect(moved).not.toContain('in effect');

  expect((await limpet('rollback', '--previous')).code).toBe(0);
  expect(await served()).toBe('one --old below preloaded');

  const changed = await push('app: src/main.cjs\nkeepAlive: 33s');
  expect(changed).toMatch(
    /limpet\.config\.yaml are not in effect yet:\s+remote: +--keep-alive: was \w+, now 33s\s+remote: To apply them, run on the server: limpet reload/,
  );

  // The file that was deployed last is still there, so only the configuration tells that it is no longer the app.
  await cluster.stop();
  write(join(work, 'src/next.cjs'), appOf('three'));
  writeHook('', 'pre-receive', '');
  await push('app: src/next.cjs');
  cluster = await startCluster({ app: null, nodes: 1, folder: site, through, flags: ['--keep-deploy'] });
  expect(await served()).toBe('three top');

  writeHook('', 'pre-receive', 'src/next.cjs');
  expect(await push('app: src/main.cjs')).toContain('the pushed "app: src/main.cjs" is ignored');
  expect(await served()).toBe('three top');
}, 240_000);
