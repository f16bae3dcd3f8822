import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { formatCommand } from '../line/shell-line.ts';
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
    '  limpet start jobs.js --nodes 1 --port <PORT> -- --queue mail',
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

test.each([
  [
    'ecosystem.config.js',
    `module.exports = { apps: [
      { name: 'site', script: 'main.js', env: { NODE_ENV: 'production', PORT: 3000 } },
      {
        name: 'mail',
        cwd: __dirname,
        script: 'main.js',
        args: ['--to', "a, b", 30],
        instances: 2,
        env: { NODE_ENV: 'production', ROLE: 'secret' },
      },
      { name: 'seed', script: 'seed.py', args: '--all now', autorestart: false, env: { NODE_ENV: 'production' } },
    ] };`,
  ],
  [
    'process.yml',
    `apps:
  - name: site
    script: main.js
    env:
      NODE_ENV: production
      PORT: 3000
  - env:
      NODE_ENV: production
      ROLE: secret
    name: mail
    script: main.js
    args:
      - --to
      - a, b
      - 30
    instances: 2
  - name: seed
    script: seed.py
    args: --all now # slow
    autorestart: false
    env:
      NODE_ENV: production`,
  ],
])("keeps a worker's arguments and its own variables in %s, and says what a job lacks", (name, text) => {
  const said = start(name, text);
  expect(said.match(/(?<=--job ).*(?= --kill-signal)/g)).toEqual([
    "'node main.js'",
    formatCommand(["ROLE=<value> node main.js --to 'a, b' 30"]),
    "'python3 seed.py --all now'",
  ]);
  expect(said.match(/^\w+ has \w+/gm)).toEqual(['mail has instances', 'seed has autorestart']);
  expect(said).not.toContain('secret');
});

test.each([
  ["script: 'gunicorn', args: 'shop.wsgi', watch: true", "--as-is 'gunicorn shop.wsgi' --nodes 1"],
  ["script: 'app.py', interpreter: 'venv/bin/python'", "--as-is 'venv/bin/python app.py' --nodes 1"],
  ["script: './plain'", './plain --nodes 1'],
  ["script: './binary'", '--as-is ./binary --nodes 1'],
  ["script: 'app.js', interpreter: 'node@20.1.0'", 'app.js --nodes 1'],
  ["script: 'app.js', interpreter: process.env.NODE_BIN", 'app.js --nodes 1'],
  ["script: 'www', interpreter: process.execPath", 'www --nodes 1'],
  ["script: 'www', args: ['-v']", 'www --nodes 1 -- -v'],
  ["script: 'app.js', node_args: ['-r', 'dotenv/config']", "app.js --nodes 1 --node-args '-r dotenv/config'"],
])('runs { %s } as it is only if it is no Node app', (app, words) => {
  writeFileSync(join(folder, 'www'), '#!/usr/bin/env node\n');
  writeFileSync(join(folder, 'plain'), "require('./app');\n");
  writeFileSync(join(folder, 'binary'), '\x7fELF\0');
  expect(start('pm2.config.js', `module.exports = { apps: [{ ${app} }] };`)).toContain(`  limpet start ${words}\n`);
});

test.each([
  [
    'pm2.config.js',
    "module.exports = { apps: [{ script: 'a.js' }, { script: 'w.js' }], deploy: { production: { env: { A: 1 } } } };",
  ],
  ['pm2.yml', 'apps:\n  - script: a.js\n  - script: w.js\ndeploy:\n  production:\n    env:\n      A: 1'],
])('gives no job the variables of the section deploy in %s', (name, text) => {
  expect(start(name, text)).toContain("--job 'node w.js'");
});

test('shows a gap for each value of a worker that is an expression', () => {
  const worker = "script: 'w.js', cwd: path.join(__dirname, 'w'), args: ['-n', count], env: { ...common }";
  const said = start('pm2.config.js', `module.exports = { apps: [{ script: 'a.js' }, { ${worker} }] };`);
  expect(said).toContain("--job 'cd <cwd> && <variables> node w.js <args>'");
  expect(said).toContain('Fill in');
});

test.each([
  ['False', 'True'],
  ['FALSE', 'TRUE'],
  ['no', 'yes'],
  ['Off # for now', 'On'],
])('reads %s and %s in YAML as false and true', (no, yes) => {
  const site = `  - script: app.js\n    watch: ${no}\n    wait_ready: ${yes}`;
  const report = `  - script: report.js\n    autorestart: ${no}\n    cron: 17 3 * * *`;
  expect(start('process.yml', `apps:\n${site}\n${report}`)).toContain(
    "  limpet start app.js --nodes 1 --wait-ready --job '17 3 * * * node report.js' --kill-signal SIGINT\n",
  );
});

test.each(['', ' ~', ' null', ' Null # none', ' []'])('reads "watch:%s" in YAML as no value', (value) => {
  for (const rest of ['', '\n', '\r\n    name: shop'])
    expect(start('process.yml', `apps:\n  - script: app.js\n    watch:${value}${rest}`)).toContain(
      '  limpet start app.js --nodes 1\n',
    );
});

test('turns on no switch that the file computes', () => {
  const apps = "{ script: 'a.js', watch: isDev }, { script: 'r.js', autorestart: isDev, cron_restart: '0 3 * * *' }";
  const said = start('pm2.config.js', `module.exports = { apps: [${apps}] };`);
  expect(said).toContain('  limpet start a.js --nodes 1 <watch>\n');
  expect(said).toContain('The file computes autorestart for r.js');
});

test.each([
  [
    "script: 'node_modules/.bin/next', args: 'start -p 5000'",
    'node_modules/.bin/next --nodes 1 --port 5000 -- start -p 5000',
  ],
  ["script: 'app.js', args: ['--port=5000'], env: { PORT: 3000 }", 'app.js --nodes 1 --port 5000 -- --port=5000'],
  ["script: 'npm', args: 'run site'", "'npm run site' --nodes 1 --port 5000"],
  ["script: 'rails', args: 'server -p 5000'", "--as-is 'rails server -p $PORT' --nodes 1 --port 5000"],
  ["script: 'app.js', env: { PORT: 3000 }, env_production: { PORT: 5000 }", 'app.js --nodes 1 --port 5000'],
  ["script: 'app.js', env_test: { PORT: 3000 }, env: { PORT: 5000 }", 'app.js --nodes 1 --port 5000'],
  ["script: 'app.js', port: 5000", 'app.js --nodes 1 --port 5000'],
  ["script: 'app.js', args: '-p 4 --db-port 5432'", 'app.js --nodes 1 -- -p 4 --db-port 5432'],
])('keeps the port of { %s }', (app, words) => {
  writeFileSync(join(folder, 'package.json'), '{"scripts":{"site":"next start -p 5000"}}');
  expect(start('pm2.config.js', `module.exports = { apps: [{ ${app} }] };`)).toContain(`  limpet start ${words}\n`);
});

test('keeps the schedule of a nightly script that connects to a port', () => {
  const app = "script: 'backup.js', args: '--port 5432', autorestart: false, cron_restart: '0 3 * * *'";
  expect(start('pm2.config.js', `module.exports = { apps: [{ ${app} }] };`)).toContain(
    "  limpet start <file> --nodes 1 --job '0 3 * * * node backup.js --port 5432' --kill-signal SIGINT\n",
  );
});

test('takes the port of env_production in YAML, also after an empty line', () => {
  const text =
    'apps:\n  - script: app.js\n    env:\n      PORT: 3000\n    env_production:\n      A: 1\n\n      PORT: 5000\n';
  expect(start('process.yml', text)).toContain('  limpet start app.js --nodes 1 --port 5000\n');
});

test('takes no expression for a value', () => {
  const text = "module.exports = { apps: [{ script, instances: cpus, watch: '.', env: { PORT: port } }] };";
  expect(start('ecosystem.config.js', text)).toContain(
    '  limpet start <file> --nodes <instances> --port <PORT> --watch\n',
  );
  expect(start('ecosystem.config.js', "module.exports = require('./apps');")).toContain('docs/migration.md#from-pm2');
});

test('starts an app whose name only looks like that of such a file', () => {
  expect(start('server.config.js', "app({ script: 'a.js' }).listen(80);")).toBe(join(folder, 'server.config.js'));
});

test('refuses any other file of settings', () => {
  expect(start('settings.json', '{"nodes":2}')).toContain('--config');
});

const translateServe = (fields: string): readonly string[] =>
  start('ecosystem.config.js', `module.exports = { apps: [{ script: 'serve', ${fields} }] };`).split('\n').slice(1, -1);

test.each([
  ["env: { PM2_SERVE_PATH: 'build', PM2_SERVE_PORT: 8089, PM2_SERVE_SPA: 'true' }", 'build --port 8089 --spa'],
  ["env: { PORT: 3000, PM2_SERVE_SPA: 'false', PM2_SERVE_HOMEPAGE: '/index.html' }", '.'],
  ["args: 'dist 5000 0.0.0.0', env: { PM2_SERVE_SPA: true }", 'dist --port 5000 --host 0.0.0.0 --spa'],
  ["args: 'a', env: { PM2_SERVE_PATH: 'b' }, env_production: { PM2_SERVE_PATH: 'my site' }", "'my site'"],
])("translates pm2's server for files with %s", (fields, flags) => {
  expect(translateServe(fields)).toEqual([`  limpet start --static ${flags}`]);
});

test("leaves gaps for what pm2's server for files gets from elsewhere", () => {
  expect(translateServe("args: '-s build', env: { PM2_SERVE_SPA: process.env.SPA }")[0]).toBe(
    '  limpet start --static <folder> --port <port> <PM2_SERVE_SPA>',
  );
});

test("says which settings of pm2's server for files are lost, and prints no password", () => {
  const auth = "PM2_SERVE_BASIC_AUTH: 'true', PM2_SERVE_BASIC_AUTH_PASSWORD: 'secret'";
  const said = translateServe(`env: { ${auth}, PM2_SERVE_HOMEPAGE: '/app.html', PM2_SERVE_FTP: true }`).join();
  expect(said).toMatch(/asks for no password.*always index\.html.*does not list directories/);
  expect(said).not.toContain('secret');
});

test("offers no job for pm2's server for files beside an app", () => {
  const yaml = 'apps:\n  - script: api.js\n  - script: serve\n    cwd: web\n    env:\n      PM2_SERVE_PATH: ./dist\n';
  const said = start('ecosystem.yml', yaml);
  expect(said).toContain('\n  cd web && limpet start --static ./dist\n');
  expect(said.match(/--job .*/g)).toEqual(["--job 'node api.js' --kill-signal SIGINT"]);
});
