import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { writeFiles } from '../../external/package/tarball.ts';
import { repositoryRoot } from '../../repository/tree.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { readToolRow } from './manual-tests.ts';
import { limpet, writeShop } from './shop.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ app: writeShop('a'), nodes: 2 });
});
afterAll(endClusters);

/** The shop's start page redirects to its sign-in page, which fails in the first version and works in the second. */
async function expectRightVerdicts(command: string): Promise<void> {
  const deploy = (signInPage: number) =>
    limpet(cluster, 'deploy', writeShop('b', { isPrivate: true, signInPage }), '--over', '0s', '--test', command);
  expect(await deploy(500)).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/has failed its test.* 1 with status 302, 1 with status 500$/m),
  });
  expect(await deploy(200)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/has passed its test.* 1 with status 200, 1 with status 302$/m),
    stderr: expect.not.stringContaining('warning: '),
  });
}

const curlCommandsOf = (page: string): readonly string[] =>
  readFileSync(join(repositoryRoot, page), 'utf8').match(/(?<=--test ')curl [^']+/g) ?? [`echo ${page} has no curl`];

describe("the manual's test stops a broken app and passes a sound one", () => {
  const pages = ['README.md', 'docs/deploys.md', 'docs/pushes.md', 'packages/cli/src/commands/deploy.ts'];
  test.each([...new Set(pages.flatMap(curlCommandsOf))])('with %s', expectRightVerdicts);

  test('with Vitest', async () => {
    const { command, line } = readToolRow('Vitest');
    symlinkSync(join(repositoryRoot, 'node_modules'), join(cluster.folder, 'node_modules'));
    writeFiles(cluster.folder, {
      'start.test.mjs': `import { expect, test } from 'vitest';
        test('serves the start page', async () => expect((await ${line}).status).toBe(200));`,
    });
    await expectRightVerdicts(command);
  });
});
