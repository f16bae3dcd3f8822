import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { resolveApp } from './app-command.ts';

const folder = mkdtempSync(join(tmpdir(), 'limpet-pm2-'));
afterAll(() => rmSync(folder, { recursive: true }));

function start(name: string, text: string, words = [name]): string {
  writeFileSync(join(folder, name), text);
  try {
    return resolveApp({ words, rest: [], folder, environment: {} }, { port: 8080, nodeArgs: [] }).file;
  } catch (error) {
    return String(error);
  }
}

const shop = 'limpet start app.js --nodes 4 --port 3000 --max-memory 512M\n';

test.each([
  [
    'ecosystem.config.js',
    `module.exports = { apps: [{
      // script: 'old.js',
      name: 'shop', script: 'app.js', instances: 4, max_memory_restart: '512M', env: { PORT: 3000, KEY: 'secret' },
    }] };`,
  ],
  [
    'ecosystem.json',
    '\uFEFF{"apps":[{"script":"app.js","instances":"4","max_memory_restart":"512M","env":{"PORT":"3000"}}]}',
  ],
  [
    'process.yml',
    'apps:\r\n  - script: app.js\r\n    instances: 4\r\n    max_memory_restart: 512M\r\n    env:\r\n      PORT: 3000',
  ],
])('names the command that replaces %s, also behind pm2 itself', (name, text) => {
  for (const words of [[name], ['pm2-runtime', 'start', name]]) {
    const said = start(name, text, words);
    expect(said).toContain(shop);
    expect(said).toContain('--env-file');
    expect(said).not.toContain('secret');
  }
});

test('names a command for each app, and a job for those that do not listen', () => {
  const apps = `{ script: 'npm', args: 'run serve', cwd: './web', instances: 'max', kill_timeout: 5000, wait_ready: true },
    { script: 'jobs.js', args: '--queue mail', env: { PORT: process.env.PORT } }`;
  const said = start('pm2.config.cjs', `module.exports = { apps: [${apps}] };`);
  expect(said.split('\n').slice(1, 3)).toEqual([
    "  cd ./web && limpet start 'npm run serve' --nodes auto --kill-timeout 5000ms --wait-ready",
    '  limpet start jobs.js --nodes 1 -- --queue mail',
  ]);
  expect(said).toContain("  --job 'cd .. && node jobs.js --queue mail' --kill-signal SIGINT\n");
});

test.each([
  [
    'ecosystem.config.js',
    `module.exports = { apps: [
      { script: 'report.js', args: '--all', cron_restart: '0 17 3 * * 1,5', autorestart: false },
      { script: 'app.js', cron_restart: '0 4 * * *' }] };`,
  ],
  [
    'process.yml',
    'apps:\n  - script: app.js\n  - script: report.js\n    args: "--all"\n    cron_restart: 17 3 * * 1,5\n    autorestart: false',
  ],
])('makes a scheduled job of an app in %s that only cron_restart starts', (name, text) => {
  expect(start(name, text).match(/limpet start .*/g)).toEqual([
    "limpet start app.js --nodes 1 --job '17 3 * * 1,5 node report.js --all' --kill-signal SIGINT",
  ]);
});

test('takes none of several lasting apps for the site, and an only app with a port for no job', () => {
  const nightly = "cron_restart: '0 3 * * *', autorestart: false";
  const apps = `{ script: 'worker.js', instances: 2 }, { script: 'server.js' }, { script: 'report.js', ${nightly} }`;
  expect(start('pm2.config.js', `module.exports = { apps: [${apps}] };`).match(/limpet start .*|--job '.*'/g)).toEqual([
    'limpet start worker.js --nodes 2',
    'limpet start server.js --nodes 1',
    "--job 'node worker.js'",
    "--job 'node server.js'",
    "--job '0 3 * * * node report.js'",
  ]);
  const site = `module.exports = { apps: [{ script: 'server.js', ${nightly}, env: { PORT: 3000 } }] };`;
  expect(start('pm2.config.js', site)).toContain('  limpet start server.js --nodes 1 --port 3000\n');
});

test('takes no expression for a value', () => {
  const text = "module.exports = { apps: [{ script, instances: cpus, watch: '.', env: { PORT: port } }] };";
  expect(start('ecosystem.config.js', text)).toContain('  limpet start <file> --nodes auto --watch\n');
  expect(start('ecosystem.config.js', "module.exports = require('./apps');")).toContain('docs/migration.md#from-pm2');
});

test('starts an app whose name only looks like that of such a file', () => {
  expect(start('server.config.js', "app({ script: 'a.js' }).listen(80);")).toBe(join(folder, 'server.config.js'));
});

test('refuses any other file of settings', () => {
  expect(start('settings.json', '{"nodes":2}')).toContain('--config');
});
