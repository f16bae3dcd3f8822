import { cpSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { repositoryRoot } from '../../repository/tree.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { urlOf } from './servers.ts';

/** Copies the build to a folder that has all its packages except those of node-redis. */
function installWithoutClient(): string {
  const folder = temporaryFolder();
  for (const path of ['package.json', 'packages/limpet/bin', 'packages/limpet/bundle', 'packages/dashboard/dist'])
    cpSync(join(repositoryRoot, path), join(folder, path), { recursive: true });
  mkdirSync(join(folder, 'node_modules'));
  for (const name of readdirSync(join(repositoryRoot, 'node_modules')))
    if (name !== '@redis') symlinkSync(join(repositoryRoot, 'node_modules', name), join(folder, 'node_modules', name));
  writeFileSync(join(folder, 'app.cjs'), "require('node:http').createServer().listen(process.env.PORT);");
  return folder;
}

async function startWithStore(folder: string, store: string) {
  const words = ['start', 'app.cjs', '--nodes', '1', '--port', '0', '--admin-port', '0', '--store', store];
  const bin = 'packages/limpet/bin/limpet.js';
  const { code, stdout, stderr } = await runCommand(process.execPath, [bin, ...words], { folder });
  return { code, output: (stdout + stderr).replaceAll(/\s+/g, ' ') };
}

describe('a start on Redis fails, and names the remedy', () => {
  test('if the client is not installed', async () => {
    const result = await startWithStore(installWithoutClient(), urlOf({ port: await reservePort() }));
    expect(result).toEqual({ code: 1, output: expect.stringContaining('not installed: npm install @redis/client') });
  });

  test('if the client is too old', async () => {
    const folder = installWithoutClient();
    const client = join(folder, 'node_modules/@redis/client');
    mkdirSync(join(client, 'dist'), { recursive: true });
    writeFileSync(join(client, 'package.json'), JSON.stringify({ version: '5.9.0', main: 'dist/index.js' }));
    writeFileSync(join(client, 'dist/index.js'), '');
    const result = await startWithStore(folder, urlOf({ port: await reservePort() }));
    expect(result).toEqual({
      code: 1,
      output: expect.stringContaining('5.9.0 is installed: run npm install @redis/client@6'),
    });
  });

  test('if the module of --store exports no client', async () => {
    const folder = installWithoutClient();
    writeFileSync(join(folder, 'store.mjs'), "export default { host: '127.0.0.1' };");
    const result = await startWithStore(folder, './store.mjs');
    expect(result).toEqual({ code: 1, output: expect.stringMatching(/store\.mjs exports no client: .* ioredis/) });
  });
});
