import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { temporaryFolder } from '../../support/cluster.ts';
import { hangMs } from '../../support/wait-until.ts';

const guards = fileURLToPath(new URL('../../../packages/limpet/bundle/trial.cjs', import.meta.url));
const esbuild = JSON.stringify(createRequire(import.meta.url).resolve('esbuild'));
const listen = "require('node:http').createServer().listen(process.env.PORT);";

const contentOf = (folder: string): readonly string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => {
    const stats = statSync(join(folder, name));
    return `${name} ${stats.mode} ${stats.mtimeMs} ${stats.isFile() ? readFileSync(join(folder, name), 'latin1') : ''}`;
  });

/** Runs the code as a trial, and expects it to leave its folder as it was. Returns how far it has come, or its error. */
async function tryCode(code: string, prepare: (folder: string) => void = () => {}): Promise<string> {
  const [folder, scratch] = [temporaryFolder(), temporaryFolder()];
  mkdirSync(join(folder, 'uploads'));
  for (const name of ['data.json', 'app.pid', 'uploads/one']) writeFileSync(join(folder, name), '[1]');
  writeFileSync(join(folder, 'app.cjs'), `const fs = require('node:fs');\n${code}`);
  prepare(folder);
  const before = contentOf(folder);
  const env = { ...process.env, PORT: '1', LIMPET_TRIAL: JSON.stringify({ scratch, timeoutMs: hangMs }) };
  const line = ['-c', 'exec "$@" 3>&1', 'sh', process.execPath, `--require=${guards}`, 'app.cjs'];
  const said = await new Promise<string>((resolve) =>
    execFile('sh', line, { cwd: folder, env }, (_, reached, error) =>
      resolve(reached || (/^\w*Error.*/m.exec(error)?.[0] ?? error)),
    ),
  );
  expect(contentOf(folder)).toEqual(before);
  return said.replaceAll(`${folder}/`, '');
}

describe('a trial', () => {
  test.each([
    'const server = net.createServer().listen(4000); assert.equal(server.address().port, 4000); assert(server.listening);',
    "const server = net.createServer().listen(4000, 'localhost', () => assert.equal(server.address().port, 4000));",
    'assert(net.createServer().listen(0).address().port > 0);',
    "assert.equal(net.createServer().listen('app.sock').address(), 'app.sock');",
    'const probe = net.createServer().listen(4000, () => probe.close(() => probe.listen(4000)));',
  ])('gives the app the address that it has asked for: %s', async (code) => {
    expect(await tryCode(`const [net, assert] = [require('node:net'), require('node:assert')]; ${code}`)).toBe(
      'listened',
    );
  });

  test.each([
    "fs.writeFileSync('data.new', '[]'); fs.renameSync('data.new', 'data.json');",
    "fs.appendFileSync('log', 'x'); fs.createWriteStream('data.json').write('x');",
    "fs.writeSync(fs.openSync('data.json', 'w'), 'x'); fs.fchmodSync(fs.openSync('app.pid', 'wx'), 0);",
    "fs.rmSync('uploads', { recursive: true }); fs.mkdirSync('cache/a', { recursive: true }); fs.unlink('app.pid', () => {});",
    "fs.promises.writeFile('data.json', '[]'); fs.promises.open('app.pid', 'w').then((file) => file.write('x'));",
    "import('node:fs').then(({ truncateSync }) => truncateSync('data.json'));",
    "process.on('exit', () => fs.writeFileSync('data.json', '[]')); setInterval(() => fs.copyFileSync('app.cjs', 'data.json'));",
  ])('changes no file, and goes on, at %s', async (code) => {
    expect(await tryCode(`${code} setTimeout(() => { ${listen} }, 50);`)).toBe('listened');
  });

  test.each([
    [
      "fs.writeFileSync('data.json', '[2]'); fs.readFileSync('data.json');",
      'read data.json, which a trial may not change',
    ],
    ["fs.mkdirSync('new'); fs.readdirSync('new/sub');", 'read new/sub, which a trial may not change'],
    ["fs.writeFileSync('made.js', ''); require('./made.js');", 'loaded made.js, which a trial may not write'],
    ["fs.existsSync('app.pid');", 'read the lock app.pid'],
    ["fs.openSync('data.json', 'r+');", 'opened data.json to change it'],
    ["fs.mkdtempSync('temp-');", 'made a temporary folder'],
    ['process.kill(process.ppid, 0);', 'looked for another process'],
    ["require('node:child_process').execSync('rm data.json');", 'started another process or a thread'],
    ["require('node:child_process').spawn('rm', ['data.json']);", 'started another process or a thread'],
    ["new (require('node:worker_threads').Worker)('', { eval: true });", 'started another process or a thread'],
    ["require('node:dgram').createSocket('udp4').bind(0, '127.0.0.1');", 'used a UDP socket'],
    [`require(${esbuild}).buildSync({ entryPoints: ['app.cjs'], outfile: 'out.js' });`, 'built files with esbuild'],
  ])('ends without a fault at %s', async (code, reached) => {
    expect(await tryCode(`${code} throw new Error('another copy runs');`)).toBe(reached);
  });

  test.each([
    [
      "fs.appendFileSync('log', 'x'); fs.mkdirSync('uploads'); fs.readdirSync('uploads'); require('missing');",
      /Cannot find module/,
    ],
    [`require(${esbuild}).transformSync(''); null.route;`, /^TypeError/],
    ["require('node:net').connect(1, '127.0.0.1'); null.route;", /^TypeError/],
    [
      "require('node:http').createServer().listen(1, function () { throw new Error(typeof this.address().port); });",
      /number/,
    ],
  ])('finds the fault of %s', async (code, error) => {
    expect(await tryCode(code)).toMatch(error);
  });

  test('reaches no database server', async () => {
    const ports: (number | undefined)[] = [];
    const server = createServer((socket) => {
      ports.push(socket.remotePort);
      socket.destroy();
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const code = `require('node:net').connect(${port}, '127.0.0.1').write('DROP'); fetch('http://127.0.0.1:${port}');`;
    expect([await tryCode(code), ports]).toEqual(['opened a connection', []]);
  });

  test.each(['app.db', 'new.db', ':memory:'])('ends when it opens the database %s', async (name) => {
    const code = `new (require('node:sqlite').DatabaseSync)('${name}').exec("VACUUM INTO 'backup.db'");`;
    const said = await tryCode(code, (folder) => {
      const database = new DatabaseSync(join(folder, 'app.db'));
      database.exec("CREATE TABLE notes (text); INSERT INTO notes VALUES ('kept')");
      database.close();
    });
    expect(said).toBe('opened a database');
  });
});
