import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { forTest, urlOf } from '../../sessions/stores/servers.ts';
import { fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { suiteFolder } from './managers.ts';

const installed = join(suiteFolder, 'node_modules');

/** The warning about node-cache shows that the worker has reported all that came before. */
const appOf = (imports: string, outside: string, inMemory: string): string => `import { createServer } from 'node:http';
import NodeCache from 'node-cache';
${imports}
const [outside, inMemory] = [${outside}, ${inMemory}];
createServer(async (req, res) => {
  const cache = req.url === '/outside' ? outside : inMemory;
  await cache.set('price', '20');
  new NodeCache().set('ada', 1);
  res.end(await cache.get('price'));
}).listen(process.env.PORT);`;

const keyv = "import Keyv from 'keyv';";
const withRedis = `${keyv} import KeyvRedis from '@keyv/redis';`;
const inRedis = 'new Keyv(new KeyvRedis(process.env.REDIS))';
/** The suite's @keyv/redis is that of Keyv 5. */
const inFile = `new Keyv({ store: {
  get: async () => (await import('node:fs')).readFileSync('price', 'utf8'),
  set: async (_, text) => (await import('node:fs')).writeFileSync('price', text),
  delete: async () => true,
  clear: async () => {},
} })`;

test.for([
  ['Keyv 4', 'keyv', 'keyv4', appOf(keyv, inFile, 'new Keyv()')],
  ['Keyv 5', 'keyv', null, appOf(withRedis, inRedis, 'new Keyv()')],
  ['Keyv 6', 'keyv', 'keyv6', appOf(keyv, inFile, 'new Keyv()')],
  [
    'cache-manager 7',
    'cache-manager',
    'cache-manager7',
    appOf(
      `${withRedis} import { createCache } from 'cache-manager';`,
      `createCache({ stores: [${inRedis}] })`,
      'createCache()',
    ),
  ],
] as const)('%s gets a warning only for a store in memory', async ([, name, alias, app]) => {
  const redis = await forTest(startRedis());
  const parent = temporaryFolder();
  const folder = join(parent, 'app');
  symlinkSync(installed, join(parent, 'node_modules'));
  mkdirSync(folder);
  // Limpet knows a package by the name of its folder.
  if (alias !== null) cpSync(join(installed, alias), join(folder, 'node_modules', name), { recursive: true });
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ dependencies: { [name]: '*' } }));
  writeFileSync(join(folder, 'app.mjs'), app);
  const cluster = await startCluster({ app: 'app.mjs', folder, nodes: 2, env: { REDIS: urlOf(redis) } });
  const warnedOf = async (): Promise<readonly string[]> =>
    (Reflect.get(await cluster.status(), 'appMemory') as string[]).map((line) => line.split(':')[0] ?? '');

  expect((await fetchOnce(`${cluster.url}/outside`)).body).toBe('20');
  await waitUntil(async () => (await warnedOf()).includes('node-cache'));
  expect(await warnedOf()).toEqual(['node-cache']);
  expect((await fetchOnce(`${cluster.url}/in-memory`)).body).toBe('20');
  await waitUntil(async () => (await warnedOf()).includes('keyv'), { what: 'the warning about Keyv' });
});
