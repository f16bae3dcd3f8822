import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';

/** Saves a session twice, with a @fastify/session whose symbol `request` has this name. */
async function warningsWith(name: string): Promise<string> {
  const app = `
    import Module from 'node:module';
    import { limpet } from 'limpet/fastify-session';
    const { _compile } = Module.prototype;
    Module.prototype._compile = function (code, ...rest) {
      return _compile.call(this, code.replace("requestKey = Symbol('request')", "requestKey = Symbol('${name}')"), ...rest);
    };
    const require = Module.createRequire(import.meta.url);
    const app = require('fastify')().register(require('@fastify/cookie'));
    app.register(require('@fastify/session'), { ...limpet(), secret: 's'.repeat(32), cookie: { secure: false } });
    app.post('/', async ({ session }) => (session.count = (session.count ?? 0) + 1));
    const url = await app.listen({ port: 0, host: '127.0.0.1' });
    const [cookie] = (await fetch(url, { method: 'POST' })).headers.get('set-cookie').split(';');
    console.log(await (await fetch(url, { method: 'POST', headers: { cookie } })).text());
    await app.close();`;
  const run = promisify(execFile);
  const { stdout, stderr } = await run(process.execPath, ['--input-type=module', '-e', app], { cwd: repositoryRoot });
  expect(stdout).toBe('2\n');
  return stderr;
}

test('the store warns of a @fastify/session only if its sessions do not name their request', async () => {
  expect(await warningsWith('request')).not.toContain('LIMPET_STORE_UNMERGED');
  expect(await warningsWith('renamed')).toContain('LIMPET_STORE_UNMERGED');
});
