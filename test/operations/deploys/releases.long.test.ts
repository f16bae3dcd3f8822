import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand, runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const repository = fileURLToPath(new URL('../../../', import.meta.url));

/** Responds with its name, the file in its working directory, and a variable. */
const appOf = (name: string): string => `import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
createServer((_, res) => res.end(['${name}', readFileSync('data.txt'), process.env.MOOD].join(' ').trim())).listen(process.env.PORT);`;

function writeRelease(folder: string, name: string, app = appOf(name)): void {
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'app.mjs'), app);
  writeFileSync(join(folder, 'data.txt'), name);
}

const served = async ({ url }: SpawnedCluster): Promise<string> => (await fetchOnce(url)).body;

async function killAll(cluster: SpawnedCluster): Promise<void> {
  for (const { id } of (await cluster.status()).nodes) await cluster.kill(id);
}

describe('release folders', () => {
  test('go from a git push to a deploy, a rollback and a reboot with the hook of the manual', async () => {
    const [site, work] = [temporaryFolder(), temporaryFolder()];
    const push = 'git push production main';
    const rollBack = `ln -sfn "$(readlink ${site}/previous)" ${site}/current && ${site}/current/node_modules/.bin/limpet rollback`;
    const identity = {
      GIT_AUTHOR_NAME: 'a',
      GIT_AUTHOR_EMAIL: 'a@example.com',
      GIT_COMMITTER_NAME: 'a',
      GIT_COMMITTER_EMAIL: 'a@example.com',
    };
    const env = {
      ...identity,
      OVER: '0s',
      PATH: `${join(site, 'bin')}:${process.env.PATH}`,
      LIMPET_RUN_DIR: join(site, '.limpet'),
      npm_config_offline: 'true',
      npm_config_audit: 'false',
    };
    const sh = async (script: string, folder = work): Promise<string> => {
      const { code, stdout, stderr } = await runCommand('sh', ['-ec', script], { folder, env, timeoutMs: 240_000 });
      expect(code, stdout + stderr).toBe(stderr.includes('Nothing was deployed') ? 1 : 0);
      return stdout + stderr;
    };
    // Each release has its own copy of Limpet, as after `npm ci`. The packages that Limpet needs are above the releases.
    symlinkSync(join(repository, 'node_modules'), join(site, 'node_modules'));
    const { name, version, type, bin, exports, limpet } = JSON.parse(
      readFileSync(join(repository, 'package.json'), 'utf8'),
    );
    for (const path of ['bin', 'packages/limpet/bin', 'packages/limpet/bundle', 'packages/dashboard/dist'])
      cpSync(join(repository, path), join(work, 'vendor/limpet', path), { recursive: true });
    writeFileSync(
      join(work, 'vendor/limpet/package.json'),
      JSON.stringify({ name, version, type, bin, exports, limpet }),
    );
    writeFileSync(join(work, 'package.json'), JSON.stringify({ dependencies: { limpet: 'file:vendor/limpet' } }));
    const commit = (release: string, app?: string): Promise<string> => {
      writeRelease(work, release, app);
      return sh(`git add -A && git commit -qm ${release}\n${push}`);
    };
    await sh(`git init -qb main && npm install --package-lock-only
      mkdir ${site}/bin && ln -s ${repository}bin/limpet.js ${site}/bin/limpet
      git init --bare ${site}/repo.git && git remote add production ${site}/repo.git
      install ${repository}docs/deploy/pre-receive ${site}/repo.git/hooks/`);
    await commit('first');
    expect(await commit('one')).toContain('served from the next start');

    const current = join(site, 'current');
    const first = realpathSync(current);
    const start = (...flags: string[]) =>
      startCluster({
        app: join(current, 'app.mjs'),
        nodes: 2,
        folder: site,
        flags: ['--keep-old', '15m', ...flags],
        through: ([node = '', , ...rest]) => [
          'sh',
          '-c',
          'cd "$0" && exec "$@"',
          current,
          node,
          'node_modules/limpet/bin/limpet.js',
          ...rest,
        ],
      });
    let cluster = await start('--keep-deploy');
    expect(await commit('two')).toContain('v2 serves each page load');
    expect(await served(cluster)).toBe('two two');
    expect(await commit('broken', 'throw new Error("no database");')).toContain('v3 was rolled back');
    const manifest = readFileSync(join(work, 'package.json'), 'utf8');
    writeFileSync(join(work, 'package.json'), JSON.stringify({ ...JSON.parse(manifest), scripts: { build: 'false' } }));
    await commit('unbuilt');
    expect([await served(cluster), readdirSync(join(site, 'releases')).length]).toEqual(['two two', 3]);
    writeFileSync(join(work, 'package.json'), manifest);
    await commit('three');
    expect(await served(cluster)).toBe('three three');
    await sh(rollBack);
    expect([await served(cluster), readFileSync(join(current, 'data.txt'), 'utf8')]).toEqual(['two two', 'two']);

    // The supervisor itself has come from the first release.
    await operate(cluster, 'canary', 'recall', 'v1');
    await cluster.settled();
    await operate(cluster, 'reload');
    await waitUntil(async () => (await cluster.status()).restarts.length === 0);
    await cluster.settled();
    rmSync(first, { recursive: true });
    process.kill((await cluster.status()).balancers[0]?.pid ?? Number.NaN, 'SIGKILL');
    await killAll(cluster);
    await cluster.settled();
    await waitUntil(async () => (await served(cluster)) === 'two two');
    expect((await fetchOnce(cluster.adminUrl)).status).toBe(200);
    await operate(cluster, 'reload');
    expect(await cluster.stop()).toBe(0);
    cluster = await start('--keep-deploy');
    expect(await served(cluster)).toBe('two two');
  });

  test('are followed by a start with --keep-deploy, except to a release that was rolled back', async () => {
    const site = temporaryFolder();
    const app = join(site, 'current/app.mjs');
    const point = (name: string): void => {
      writeRelease(join(site, name), name);
      rmSync(join(site, 'current'), { force: true });
      symlinkSync(join(site, name), join(site, 'current'));
    };
    const through = (command: readonly string[]) => ['sh', '-c', 'cd "$0" && exec "$@"', dirname(app), ...command];
    const start = () => startCluster({ app, nodes: 1, folder: site, flags: ['--keep-deploy'], through });
    point('one');
    let cluster = await start();
    const restart = async (): Promise<string> => {
      await cluster.stop();
      cluster = await start();
      return served(cluster);
    };
    point('two');
    await operate(cluster, 'deploy', app, '--over', '0s', '--keep-old', '15m');
    await operate(cluster, 'rollback');
    expect([await restart(), await restart()]).toEqual(['one one', 'one one']);
    point('three');
    expect(await restart()).toBe('three three');
    point('one');
    expect(await restart()).toBe('one one');
  });

  test('are followed by a deploy without a file, and a restart into a broken one returns to the last', async () => {
    const site = temporaryFolder();
    const current = join(site, 'current');
    const point = (name: string): void => {
      rmSync(current, { force: true });
      symlinkSync(join(site, name), current);
    };
    for (const name of ['one', 'two', 'three']) writeRelease(join(site, name), name);
    writeRelease(join(site, 'broken'), 'broken', "throw new Error('no database');");
    writeFileSync(join(site, 'mood.env'), 'MOOD=calm\n');
    point('one');
    const through = (command: readonly string[]) => ['sh', '-c', 'cd "$0" && exec "$@"', current, ...command];
    const cluster = await startCluster({ app: 'app.mjs', nodes: 2, folder: site, through });
    point('two');
    await operate(cluster, 'deploy', '--over', '0s', '--env-file', 'mood.env');
    expect(await served(cluster)).toBe('two two calm');
    point('three');
    await operate(cluster, 'deploy', '--over', '0s');
    expect(await served(cluster)).toBe('three three calm');

    point('broken');
    const failed = await runLimpet(['restart', '--run-dir', cluster.runDir], { folder: site });
    expect([failed.code, failed.stderr]).toEqual([1, expect.stringContaining('no database')]);
    await cluster.settled();
    await killAll(cluster);
    await cluster.settled();
    expect(await served(cluster)).toBe('three three calm');
  });

  test('are followed by a restart but not by a crash, and a deploy outlasts a stop only with --keep-deploy', async () => {
    const site = temporaryFolder();
    const current = join(site, 'current');
    const point = (name: string): void => {
      rmSync(current, { force: true });
      symlinkSync(join(site, name), current);
    };
    for (const name of ['one', 'two', 'three']) writeRelease(join(site, name), name);
    point('one');
    const start = (...flags: string[]) =>
      startCluster({
        app: 'app.mjs',
        nodes: 2,
        folder: site,
        flags,
        through: (command) => ['sh', '-c', 'cd "$0" && exec "$@"', current, ...command],
      });
    let cluster = await start();
    point('two');
    await killAll(cluster);
    await cluster.settled();
    expect(await served(cluster)).toBe('one one');
    point('nowhere');
    const refused = await runLimpet(['restart', '--run-dir', cluster.runDir], { folder: site });
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining(`${current} points to no folder`)]);
    point('two');
    await operate(cluster, 'restart');
    expect([await served(cluster), (await cluster.status()).appFile]).toEqual(['two two', join(site, 'two/app.mjs')]);

    writeFileSync(join(site, 'three.env'), 'MOOD=calm\n');
    await operate(cluster, 'deploy', 'app.mjs', '--cwd', 'three', '--env-file', 'three.env', '--over', '0s');
    expect(await served(cluster)).toBe('three three calm');
    await cluster.stop();
    cluster = await start('--keep-deploy');
    expect([await served(cluster), cluster.output()]).toEqual([
      'three three calm',
      expect.stringContaining('serving v2'),
    ]);
    await cluster.stop();
    cluster = await start();
    expect([await served(cluster), cluster.output()]).toEqual([
      'two two',
      expect.stringContaining('to serve that version, start with --keep-deploy'),
    ]);

    rmSync(join(site, 'two'), { recursive: true });
    await cluster.kill('n1');
    const reason = await waitUntil(
      async () => (await cluster.status()).nodes.find((node) => node.reason?.includes('missing'))?.reason,
    );
    expect(reason).toContain(`its folder ${join(site, 'two')} is missing`);
  });
});
