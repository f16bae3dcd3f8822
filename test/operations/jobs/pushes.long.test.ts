import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const repository = fileURLToPath(new URL('../../../', import.meta.url));

const site = `import { createServer } from 'node:http';
createServer((_, res) => res.end()).listen(process.env.PORT);`;

/** It takes longer to finish its job than a successor takes to start, so that two would overlap. */
const workerOf = (name: string): string => `const { appendFileSync } = require('node:fs');
const note = (what) => appendFileSync(process.env.HOME + '/jobs', what + ' ${name} ' + process.pid + '\\n');
process.once('SIGTERM', () => setTimeout(() => process.exit(note('end') ?? 0), 2500));
note('start');
setInterval(() => {}, 1000);`;

const brokenSite = "throw new Error('no database');";

/** A clone with the app and a copy of Limpet, and the bare repository of `home` with the manual's hook. Returns a function that pushes. */
async function preparePushes(home: string): Promise<(name: string, app?: string) => Promise<string>> {
  const work = join(home, 'work');
  const manifest = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8'));
  const { name, version, type, bin, exports, limpet } = manifest;
  for (const path of ['bin', 'packages/limpet/bin', 'packages/limpet/bundle', 'packages/dashboard/dist'])
    cpSync(join(repository, path), join(work, 'vendor/limpet', path), { recursive: true });
  writeFileSync(
    join(work, 'vendor/limpet/package.json'),
    JSON.stringify({ name, version, type, bin, exports, limpet }),
  );
  writeFileSync(join(work, 'package.json'), JSON.stringify({ dependencies: { limpet: 'file:vendor/limpet' } }));
  symlinkSync(join(repository, 'node_modules'), join(home, 'node_modules'));
  mkdirSync(join(home, 'bin'));
  symlinkSync(join(repository, 'bin/limpet.js'), join(home, 'bin/limpet'));
  const env = {
    PATH: `${home}/bin:${process.env.PATH}`,
    LIMPET_RUN_DIR: join(home, '.limpet'),
    OVER: '0s',
    npm_config_offline: 'true',
  };
  const run = async (script: string): Promise<string> => {
    const { code, stdout, stderr } = await runCommand('sh', ['-ec', script], { folder: work, env, timeoutMs: 120_000 });
    expect(code, stdout + stderr).toBe(stderr.includes('Nothing was deployed') ? 1 : 0);
    return stdout + stderr;
  };
  await run(`git init -qb main && git config user.name test && git config user.email test@example.org
    npm install --package-lock-only --no-audit && git init -q --bare ../repo.git
    install ${repository}docs/deploy/pre-receive ../repo.git/hooks/`);
  return (release, app = site) => {
    writeFileSync(join(work, 'worker.js'), workerOf(release));
    writeFileSync(join(work, 'app.mjs'), app);
    return run(`git add -A && git commit -qm ${release} && git push ../repo.git main`);
  };
}

test('a job follows pushes and rollbacks, and ignores a push that fails', async () => {
  const home = temporaryFolder();
  const push = await preparePushes(home);
  await push('one');
  const flags = ['--keep-old', '1h', '--kill-timeout', '30s', '--job', 'node worker.js'];
  const through = (command: readonly string[]) => ['sh', '-c', 'cd current && exec "$@"', '-', ...command];
  const cluster = await startCluster({ folder: home, app: 'app.mjs', through, nodes: 2, flags, env: { HOME: home } });
  const jobs = join(home, 'jobs');
  const lines = (): string[] => (existsSync(jobs) ? readFileSync(jobs, 'utf8').split('\n').slice(0, -1) : []);
  let seen = 0;
  /** Expects exactly these lines next, and returns the pid of the last. */
  const next = async (...expected: string[]): Promise<number> => {
    await waitUntil(() => lines().length >= seen + expected.length, { what: expected.join() });
    const fresh = lines().slice(seen);
    seen += fresh.length;
    expect(fresh.map((line) => line.replace(/ \d+$/, ''))).toEqual(expected);
    return Number(fresh.at(-1)?.split(' ')[2]);
  };

  process.kill(await next('start one'), 'SIGKILL');
  await next('start one');
  await cluster.kill('n1');
  await cluster.settled();
  await operate(cluster, 'restart');
  await next('end one', 'start one');
  await push('two');
  await next('end one', 'start two');
  await operate(cluster, 'rollback');
  await next('end two', 'start one');
  expect(await push('broken', brokenSite)).toContain('rolled back');
  await cluster.stop();
  await next('end one');
}, 300_000);
