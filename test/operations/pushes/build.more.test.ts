import { chmodSync, existsSync, globSync, readFileSync, realpathSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { temporaryFolder } from '../../support/cluster.ts';
import { limpet, makeSite, startSite, write } from './push-site.ts';

/* test/external/service/projects.long.test.ts builds with the real pnpm and Yarn. */

const linkLimpet = `mkdir -p node_modules/.bin && ln -sf ${limpet} node_modules/.bin/limpet`;

const readVariables = (file: string): Record<string, string> =>
  Object.fromEntries(
    readFileSync(file, 'utf8')
      .split('\n')
      .map((line) => line.split(/=(.*)/, 2)),
  );

describe('the build of a push', () => {
  test("gets the commit and the app's public variables, and others only by --build-env, which the install gets too", async () => {
    const envFile = join(temporaryFolder(), '.env');
    write(envFile, 'NODE_ENV=production\n');
    const { at, work, sh, writeHook, useDefaultBuild, pushRelease } = await startSite(1, '--env-file', envFile);
    useDefaultBuild('--build-env TOKEN');
    write(
      envFile,
      'NODE_ENV=production\nVITE_URL=https://api.test\nDATABASE=live\nTOKEN=t\nNODE_OPTIONS=--require ./made.cjs --no-deprecation\n',
    );
    const build = `env >build.env && touch made.cjs && (cd client && npm install) && ${linkLimpet}`;
    write(join(work, 'package.json'), JSON.stringify({ scripts: { postinstall: 'env >install.env', build } }));
    write(join(work, 'client/package.json'), JSON.stringify({ devDependencies: { tool: 'file:tool' } }));
    write(join(work, 'client/tool/package.json'), JSON.stringify({ name: 'tool', version: '1.0.0' }));
    await sh('git add -A');
    const expectAppVariables = async (): Promise<string> => {
      const commit = (await sh('git rev-parse HEAD')).trim();
      const built = readVariables(at('current/build.env'));
      expect(built).toMatchObject({
        VITE_URL: 'https://api.test',
        NODE_ENV: 'production',
        NODE_OPTIONS: '--no-deprecation',
        SOURCE_VERSION: commit,
        PWD: realpathSync(at('current')),
      });
      expect(
        Object.keys(built).filter((name) => !(name in process.env) && /^(?:GIT_|PORT$|LIMPET_APP_VERSION)/.test(name)),
      ).toEqual([]);
      expect(existsSync(at('current/client/node_modules/tool'))).toBe(true);
      return commit;
    };

    expect(await pushRelease('two')).toMatch(/variables of the app: DATABASE\s.*--build-env <name>.*is accepted/s);
    expect(readVariables(at('current/build.env'))).not.toHaveProperty('DATABASE');
    const installed = readVariables(at('current/install.env'));
    expect([installed.SOURCE_VERSION, installed.TOKEN, installed.VITE_URL, installed.NODE_ENV]).toEqual([
      await expectAppVariables(),
      't',
      undefined,
      undefined,
    ]);

    writeHook(`--build '${build}' --build-env all`);
    expect(await pushRelease('three')).toContain('is accepted');
    await expectAppVariables();
    expect(readVariables(at('current/build.env')).DATABASE).toBe('live');
    expect(existsSync(at('current/install.env'))).toBe(false);
  });

  test('runs the package manager of the lock file, and says if that is missing', async () => {
    const { at, sh, useDefaultBuild } = await makeSite();
    useDefaultBuild();
    const addProgram = (name: string, version: string): void => {
      const text = `#!/bin/sh\n[ "$1" != --version ] || { echo ${version}; exit; }\necho ${name} "$@" >>calls\n${linkLimpet}\n`;
      write(at(`bin/${name}`), text);
      chmodSync(at(`bin/${name}`), 0o755);
    };
    // The machine may have pnpm or Yarn, so the push gets only these programs.
    write(at('bin/.keep'), '');
    for (const name of ['git', 'git-receive-pack', 'tar', 'mkdir', 'ln'])
      symlinkSync((await sh(`command -v ${name}`)).trim(), at(`bin/${name}`));
    symlinkSync(process.execPath, at('bin/node'));
    const pushWith = (...files: readonly string[]): Promise<string> =>
      sh(`git rm -qf --ignore-unmatch '*lock*' && touch app.mjs ${files.join(' ')} && git add -A
        git commit -q --allow-empty -m a && PATH=${dirname(at('bin/git'))} git push production main`);
    const callsWith = async (...files: readonly string[]): Promise<string> => {
      expect(await pushWith(...files)).toContain('is accepted');
      return readFileSync(at('current/calls'), 'utf8');
    };

    expect(await pushWith('pnpm-lock.yaml')).toMatch(/pnpm-lock\.yaml needs pnpm, .*npm install -g pnpm/);
    for (const name of ['npm', 'pnpm', 'yarn']) addProgram(name, '1.22.22');
    expect(await callsWith('pnpm-lock.yaml')).toBe('pnpm install --frozen-lockfile\npnpm run build\n');
    expect(await callsWith('yarn.lock')).toBe('yarn install --frozen-lockfile\nyarn run build\n');
    addProgram('yarn', '4.19.0');
    expect(await callsWith('yarn.lock')).toBe('yarn install --immutable\nyarn run build\n');
    expect(await callsWith('yarn.lock', 'package-lock.json')).toBe('npm ci --include=dev\nnpm run build\n');
    await sh('npm pkg set packageManager=bun@1.5.0');
    expect(await pushWith('bun.lock', 'package-lock.json')).toMatch(/Using bun\.lock and not.*install -g bun@1\.5\.0/s);
    expect(await callsWith()).toBe('npm run build\n');
    await sh(`echo '{"devDependencies":{"vite":"8"}}' >package.json`);
    expect(await pushWith()).toContain('Commit the lock file');
    await sh('echo { >package.json');
    expect(await pushWith()).toContain('its package.json cannot be read');
  });

  test('does nothing without a package.json, and fails with the command of --build, whose temporary folder is its own', async () => {
    const { at, sh, push, writeHook, useDefaultBuild } = await makeSite();
    useDefaultBuild();
    await sh(`git rm -qf package.json && ${linkLimpet} && git add -f node_modules`);
    const output = await push();
    expect(output).toContain('is accepted');
    expect(output).not.toMatch(/Installing|Building/);
    // As a killed push leaves it.
    write(at('build-tmp-killed/cache'), '');
    writeHook(`--build 'ls -A $TMPDIR >${at('seen')}; touch $TMPDIR/cache; echo $TMPDIR >>${at('seen')}; exit 3'`);
    expect(await push()).toContain('the build has failed');
    expect(readFileSync(at('seen'), 'utf8')).toMatch(/^\S+\/build-tmp-\w+\n$/);
    expect(globSync(at('build-tmp-*'))).toEqual([]);
  });
});
