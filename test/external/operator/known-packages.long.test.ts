import { symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { knownPackages } from '../../../packages/worker/src/app-memory/package-table.ts';
import { fetchOnce } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile, temporaryFolder } from '../../support/cluster.ts';
import { suiteFolder } from './managers.ts';

const usesFile = join(suiteFolder, 'known-packages.cjs');
const { names }: { names: readonly string[] } = createRequire(import.meta.url)(usesFile);

test('uses the real package for each function that Limpet watches', () => {
  const watched = [...knownPackages].flatMap(([name, { uses }]) => (uses === undefined ? [] : name));
  // test/compatibility/app-memory.long.test.ts has the real ws, and test/external/frameworks/ the real Next.js.
  expect(watched.filter((name) => !names.includes(name))).toEqual(['next', 'ws']);
});

describe.each([
  ['require', 'require'],
  ['import', '(name) => import(name).then((all) => all.default ?? all)'],
])('an app that loads its packages with %s', (_, load) => {
  let cluster: SpawnedCluster;
  beforeAll(async () => {
    const folder = temporaryFolder();
    symlinkSync(join(suiteFolder, 'node_modules'), join(folder, 'node_modules'));
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ dependencies: { 'lru-cache': '*', keyv: '*' } }));
    writeFileSync(join(folder, 'app.cjs'), `require(${JSON.stringify(usesFile)}).serve(${load});`);
    cluster = await startClusterForFile({ app: 'app.cjs', folder, nodes: 2 });
  });
  afterAll(endClusters);

  test('is told what each of them keeps in one process', async () => {
    for (const name of names) expect.soft((await fetchOnce(`${cluster.url}/${name}`)).body, name).toBe('used');
    const findUnnoticed = async (): Promise<readonly string[]> => {
      const lines: readonly string[] = Reflect.get(await cluster.status(), 'appMemory');
      return names.filter((name) => !lines.some((line) => line.startsWith(`${name}: `)));
    };
    await expect.poll(findUnnoticed).toEqual([]);
  });
});
