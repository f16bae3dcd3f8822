import { spawn } from 'node:child_process';
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { reservePort } from '../../packages/session/testing/ports.ts';
import { fetchOnce } from '../support/client.ts';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

/** An npm workspace. The server responds with a word from each file that it loads. */
const workspace = {
  'app/package.json': '{"type":"commonjs"}',
  'app/public/main.js': "import './show.js';",
  'app/.config/hidden.js': "module.exports = 'hidden 1';",
  'app/bin/www': "require('../server.js')('www 1');",
  'app/server.js': `module.exports = (word) => require('node:http').createServer(async (_, res) => {
    const { lazy } = await import('shared/lazy.mjs');
    res.end([word, lazy, require('shared'), require('shared/data.json'), require('./.config/hidden.js')].join());
  }).listen(process.env.PORT, '127.0.0.1');`,
  'shared/package.json': '{"main":"dist/index.js"}',
  'shared/dist/index.js': "module.exports = 'dist 1';",
  'shared/lazy.mjs': "export const lazy = 'lazy 1';",
  'shared/data.json': '"data 1"',
};

function write(root: string, name: string, text: string): void {
  mkdirSync(dirname(join(root, name)), { recursive: true });
  writeFileSync(join(root, name), text);
}

function makeWorkspace(changed: { readonly [name: string]: string } = {}): string {
  const root = temporaryFolder();
  for (const [name, text] of Object.entries({ ...workspace, ...changed })) write(root, name, text);
  mkdirSync(join(root, 'node_modules'));
  symlinkSync('../shared', join(root, 'node_modules/shared'));
  return root;
}

const startWatching = (folder: string, flags: readonly string[] = [], waitReady = true) =>
  startCluster({ folder, app: 'app/bin/www', nodes: 1, flags: ['--watch', ...flags], waitReady });

const bodyOf = (url: string): Promise<string> =>
  fetchOnce(url).then(
    ({ body }) => body ?? '',
    () => '',
  );
const serves = (url: string, word: string) => waitUntil(async () => (await bodyOf(url)).includes(word), { what: word });

test('serves the same edits as node --watch', async () => {
  const [plain, own, port] = [makeWorkspace(), makeWorkspace(), await reservePort()];
  const node = spawn(process.execPath, ['--watch', 'app/bin/www'], {
    cwd: plain,
    env: { ...process.env, PORT: String(port) },
    stdio: 'ignore',
  });
  onTestFinished(() => void node.kill());
  const cluster = await startWatching(own);
  for (const [root, url] of [
    [plain, `http://127.0.0.1:${port}`],
    [own, cluster.url],
  ] as const) {
    await serves(url, 'www 1');
    write(root, 'app/public/main.js', "import './other.js';");
    for (const [name, text] of Object.entries(workspace)) {
      const [word] = /\w+ 1/.exec(text) ?? [];
      if (word === undefined) continue;
      // Neither program says when it has begun to watch a file that the last request has loaded, so the save is repeated.
      const saved = text.replace(' 1', ' 2');
      const isServed = async () =>
        (await bodyOf(url)).includes(word.replace('1', '2')) || void write(root, name, saved);
      await waitUntil(isServed, { every: 1_500, what: name });
    }
  }
  expect(cluster.output()).not.toContain('does not parse');
});

test('checks a loaded file of another package, and follows it through a rename and a new build', async () => {
  const root = makeWorkspace();
  const cluster = await startWatching(root);
  await serves(cluster.url, 'dist 1');
  await cluster.status();
  write(root, 'shared/saving', "module.exports = 'dist");
  renameSync(join(root, 'shared/saving'), join(root, 'shared/dist/index.js'));
  await waitUntil(() => cluster.output().includes('../shared/dist/index.js does not parse'));
  expect(await bodyOf(cluster.url)).toContain('dist 1');
  rmSync(join(root, 'shared/dist'), { recursive: true });
  write(root, 'shared/dist/index.js', "module.exports = 'dist 2';");
  await serves(cluster.url, 'dist 2');
});

test('starts when the file of another package that has broken the first start is mended', async () => {
  const root = makeWorkspace({
    'app/bin/www': "require('../server.js')(require('shared'));",
    'shared/dist/index.js': 'a b',
  });
  const cluster = await startWatching(root, [], false);
  await waitUntil(() => cluster.output().includes('waits until a file'));
  write(root, 'shared/dist/index.js', "module.exports = 'mended';");
  await waitUntil(() => cluster.url !== '');
  await serves(cluster.url, 'mended');
});

test('does not check a file that a loader compiles', async () => {
  const loader = `const { readFileSync } = require('node:fs'), plain = require.extensions['.js'];
    require.extensions['.js'] = (module, file) => file.endsWith('hidden.js')
      ? module._compile(readFileSync(file, 'utf8').replace('export default', 'module.exports  ='), file) : plain(module, file);
    require('../server.js')('www');`;
  const root = makeWorkspace({ 'app/bin/www': loader, 'app/.config/hidden.js': "export default 'hidden 1';" });
  const cluster = await startWatching(root);
  await serves(cluster.url, 'hidden 1');
  await cluster.status();
  write(root, 'app/.config/hidden.js', "export default 'hidden 2';");
  await serves(cluster.url, 'hidden 2');
});
