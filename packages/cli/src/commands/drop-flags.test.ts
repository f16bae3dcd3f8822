import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArguments } from '@limpet/cli-base/line/arguments';
import { type Invocation, knownFlags } from '@limpet/cli-base/line/command';
import { parseCommand } from '@limpet/cli-base/line/shell-line';
import { openScreen } from '@limpet/cli-base/terminal/screen';
import type { InstalledService } from '@limpet/service';
import { describeDropped, planService } from '@limpet/service/install';
import { afterAll, describe, expect, test } from 'vitest';
import { service } from './service.ts';

const folder = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-drop-')));
const screen = openScreen({}, false);
afterAll(() => rmSync(folder, { recursive: true }));

/** Plans the install of these arguments, and returns the record that it would write. */
async function install(line: string, installed?: InstalledService): Promise<InstalledService> {
  const { words } = parseCommand(`--name limpet-drop-test ${line}`, {});
  const parsed = parseArguments(words, knownFlags(service));
  const call: Invocation = { ...parsed, environment: {}, folder, screen };
  return { ...(await planService(call, installed)).plan, digests: {}, launcher: '' };
}

const refusalOf = (line: string, installed?: InstalledService): Promise<string> =>
  install(line, installed).then(
    () => 'not refused',
    (error: Error) => error.message,
  );

describe('an install that names the app', () => {
  test.each([
    ["--as-is 'gunicorn a' --env-file .env", "--as-is 'gunicorn --threads 4 a'", '--env-file .env'],
    ['app.js --compress --nodes 2 --adopt-sessions on', 'new.js --nodes 2', '--compress --adopt-sessions on'],
    ['app.js --env-file a --env-file b', 'app.js --env-file b', '--env-file a'],
    ['app.js --env-file a --env-file b', 'app.js --env-file a', '--env-file b'],
    ["app.js --job 'mail: node m.js' --job 'node n.js'", "app.js --job 'node n.js'", "--job 'mail: node m.js'"],
    ['app.js --node-args --no-warnings -- --port 1', 'app.js -- --port 1', '--node-args=--no-warnings'],
    ['app.js --domain a.example --http2=false', 'app.js', '--http2=false'],
    ['--upstream a=http://127.0.0.1:1 --idle 1h', '--upstream a=http://127.0.0.1:1', '--idle 1h'],
  ])('after %s, refuses %s, and prints a command that keeps %s', async (first, second, lost) => {
    const installed = await install(first);
    const said = await refusalOf(second, installed);
    expect(said).toContain(`would lose ${lost}, `);
    const [, keeping = '', drops = ''] = /\n {2}limpet service install (.*)\n.* add (.*) to your/.exec(said) ?? [];
    expect((await install(keeping, installed)).start.flags).toEqual(installed.start.flags);
    expect((await install(`${drops} ${second}`, installed)).start.flags).not.toEqual(installed.start.flags);
  });

  test('finds a lost value in a list with commas', async () => {
    expect(await refusalOf('app.js --env-file b', await install('app.js --env-file a,b'))).toContain(
      '--env-file a --env-file b',
    );
  });

  test.each([
    ['app.js --nodes 2', 'new.js --nodes 3'],
    ['app.js --domain a.example --writable uploads', 'app.js'],
    ['app.js --domain a.example --redirect-from www.a.example', 'app.js'],
    ['app.js --port 8000 --host 0.0.0.0', 'app.js --domain a.example'],
    ['app.js --domain a.example', 'app.js --drop-domain a.example'],
    ["app.js --job 'mail: node m.js'", "app.js --job 'mail: node other.js'"],
    ["app.js --job 'mail: node m.js'", 'app.js --drop-job mail'],
  ])('after %s, accepts %s', async (first, second) => {
    expect(await refusalOf(second, await install(first))).toBe('not refused');
  });

  test('reports a misspelt flag instead of the loss', async () => {
    expect(await refusalOf('app.js --env-fil a', await install('app.js --env-file a'))).toContain('unknown option');
  });
});

describe('--drop', () => {
  const first = "app.js --env-file a,b --idle 1h --job 'mail: node m.js' --writable up --writable db";

  test.each([
    ['--drop idle', ['--idle 1h']],
    ['--drop --idle --drop=--env-file', ['--env-file a --env-file b', '--idle 1h']],
    ['--drop env-file=a', ['--env-file a']],
    ['--env-file c', ['--env-file a --env-file b']],
    ['--drop writable=./up/', ['--writable up']],
    [`--drop writable=${folder}/db`, ['--writable db']],
    ['--drop writable', ['--writable up', '--writable db']],
    ['--idle 2h', []],
  ])('with %s, the install names what is gone', async (line, gone) => {
    const installed = await install(first);
    const lines = describeDropped(installed, await install(line, installed));
    expect(lines.map((one) => one.replace(/^ {2}this has removed |\. Its data stays.*/g, ''))).toEqual(gone);
  });

  test('removes jobs, names and the steps of a push', async () => {
    const installed = await install(`${first} --domain a.example --domain b.example`);
    expect((await install('--drop job=mail', installed)).start.flags).not.toHaveProperty('--job');
    expect((await install('--drop domain=a.example', installed)).start.flags['--server-names']).toEqual(['b.example']);
    expect((await install('--drop domain', installed)).start.flags).not.toHaveProperty('--tls-cert');
    const tested = { ...installed, test: { command: 'true', timeoutMs: 1_000 } };
    expect(await install('--drop test', tested)).not.toHaveProperty('test');
  });

  test.each([
    ['--drop nodes', 'finds no --nodes: the service has --job, --env-file, --idle, --writable'],
    ['--drop writable=other', 'finds no such value: the service has --writable up --writable db'],
    ['--drop writable=', 'finds no such value'],
    ['--drop port', 'because --domain sets it'],
    ['--drop redirect-from', 'or to --drop-domain'],
    ['--drop git', 'is not possible'],
  ])('refuses %s', async (line, why) => {
    expect(await refusalOf(line, await install(`${first} --domain a.example`))).toContain(why);
  });

  test('needs an installed service', async () => {
    expect(await refusalOf('app.js --drop idle')).toContain('changes an installed service');
  });
});
