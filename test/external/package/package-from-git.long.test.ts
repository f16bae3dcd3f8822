import { cpSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { Client } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { type CommandOptions, registryEnv, runCommand } from '../../support/command.ts';
import { readmeApp } from '../../support/docs/readme-app.ts';

async function run(command: string, options: CommandOptions): Promise<string> {
  const { code, stdout, stderr } = await runCommand('bash', ['-euc', command], { timeoutMs: 540_000, ...options });
  expect([command, code, stderr]).toEqual([command, 0, expect.not.stringMatching(/npm (?:error|warn)/)]);
  return stdout;
}

test("installed from git, the package has its command, entries and types, and runs the README's app", async () => {
  // A repository with the files as they are now, committed or not.
  const origin = join(temporaryFolder(), 'limpet');
  const files = await run('git ls-files --cached --others --exclude-standard', { folder: repositoryRoot });
  for (const file of files.trim().split('\n')) {
    const path = join(repositoryRoot, file);
    if (existsSync(path)) cpSync(path, join(origin, file));
  }
  const author = '-c user.name=test -c user.email=test@example.org';
  await run(`git init --quiet && git add . && git ${author} commit --quiet -m all`, { folder: origin });

  const folder = temporaryFolder();
  await run(`npm install --no-fund --no-audit "git+file://${origin}"`, { folder, env: registryEnv });
  expect(readdirSync(join(folder, 'node_modules'))).not.toContain('typescript');
  await run('npm install --no-fund --no-audit express express-session', { folder, env: registryEnv });
  expect(await run('npx limpet --version', { folder })).toMatch(/^\d+\.\d+\.\d+\n$/);

  const use = "import { session } from 'limpet';\nexport const wrong: number = session();\n";
  writeFileSync(join(folder, 'use.mts'), use);
  const compiler = join(repositoryRoot, 'node_modules/.bin/tsc');
  const types = join(repositoryRoot, 'node_modules/@types');
  const flags = `--noEmit --skipLibCheck --module nodenext --types node --typeRoots ${types}`;
  const compiled = await runCommand('bash', ['-c', `${compiler} ${flags} use.mts`], { folder });
  expect(compiled.stdout).toMatch(/^use\.mts\(2,14\): error TS2322: Type 'SessionMiddleware' is not assignable/);

  writeFileSync(join(folder, 'app.mjs'), readmeApp);
  const cluster = await startCluster({
    app: 'app.mjs',
    folder,
    nodes: 2,
    through: ([, , ...args]) => ['npx', 'limpet', ...args],
  });
  const client = new Client(cluster.url);
  expect((await client.get('/')).body).toBe('visit 1\n');
  client.close();
  await run('npx limpet stop', { folder });
  expect(await cluster.ended()).toBe(0);
});
