import { cpSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { suiteFolder } from './managers.ts';

/** A project with these files and the suite's packages. `config`: the package that it has under that name. */
function project(files: Readonly<Record<string, string>>, config = 'config'): string {
  const [folder, modules] = [temporaryFolder(), join(suiteFolder, 'node_modules')];
  cpSync(join(modules, config), join(folder, 'node_modules/config'), { recursive: true });
  for (const name of readdirSync(modules).filter((one) => one !== 'config'))
    symlinkSync(join(modules, name), join(folder, 'node_modules', name));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}

describe('an app that ts-node compiles', () => {
  // Type stripping has neither enums nor imports without an ending, and tsx emits no metadata for decorators, which NestJS needs.
  const files = {
    'package.json': JSON.stringify({ scripts: { start: 'ts-node main.ts' } }),
    'tsconfig.json': JSON.stringify({
      compilerOptions: { module: 'commonjs', experimentalDecorators: true, emitDecoratorMetadata: true },
      'ts-node': { transpileOnly: true },
    }),
    'role.ts': "export enum Role { Admin = 'admin' }",
    'main.ts': `
      import { createServer } from 'http';
      import { Role } from './role';
      let type = '';
      Object.assign(Reflect, { metadata: (_: string, value: { name: string }) => () => void (type = value.name) });
      class Shop { @(() => {}) opened?: Date; }
      const seen = { role: Role.Admin, type, isMain: require.main === module, flags: process.execArgv };
      createServer((_, res) => res.end(JSON.stringify(seen))).listen(process.env.PORT);`,
  };

  test.each([
    ['npm start', {}, []],
    ['ts-node main.ts', {}, []],
    ['node -r ts-node/register main.ts', {}, ['-r', 'ts-node/register']],
    ['node main.ts', { NODE_OPTIONS: '--require ts-node/register' }, []],
  ])('starts with %s %j, and can be deployed', async (app, env, flags) => {
    const cluster = await startCluster({ app, nodes: 1, folder: project(files), env });
    const expected = { role: 'admin', type: 'Date', isMain: true };
    const seen = (await fetchOnce(cluster.url)).json<{ flags: string[] }>();
    expect(seen).toMatchObject(expected);
    expect(seen.flags.filter((flag) => !flag.includes('ts-node/dist'))).toEqual(flags);
    await operate(cluster, 'deploy', app, '--over', '0s');
    expect((await fetchOnce(cluster.url)).json()).toMatchObject(expected);
  });
});

describe.each(['config3', 'config4', 'config'])('an app with the package %s in strict mode', (name) => {
  const env = { NODE_CONFIG_STRICT_MODE: '1' };
  const serve =
    "require('http').createServer((_, res) => res.end(JSON.stringify([config, process.env.NODE_APP_INSTANCE]))).listen(process.env.PORT);";
  const files = {
    'config/production.js': "module.exports = { runsJobs: process.env.NODE_APP_INSTANCE === '0' };",
    'app.cjs': `const config = require('config');\n${serve}`,
    'app.mjs': `import config from 'config';\nconst require = (await import('module')).createRequire(import.meta.url);\n${serve}`,
  };

  test.each(['app.cjs', 'app.mjs'])(
    'starts without a file for each instance, and still knows its number: %s',
    async (app) => {
      const cluster = await startCluster({ app, nodes: 1, folder: project(files, name), env });
      expect((await fetchOnce(cluster.url)).json()).toEqual([{ runsJobs: true }, '0']);
    },
  );

  test("loads its instance's file", async () => {
    const folder = project({ ...files, 'config/default-0.json': '{"own":true}' }, name);
    const cluster = await startCluster({ app: 'app.cjs', nodes: 1, folder, env });
    expect((await fetchOnce(cluster.url)).json()).toEqual([{ runsJobs: true, own: true }, '0']);
  });
});
