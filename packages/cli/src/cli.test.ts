import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { environmentOf, flagOf, optionNames, options } from '@limpet/config';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandGroups, commands, readCommandLine } from './cli.ts';
import { formatCommandHelp, formatHelp, screenLines } from './output/help.ts';

const bin = fileURLToPath(new URL('../../limpet/bin/limpet.js', import.meta.url));
const built = existsSync(fileURLToPath(new URL('../dist/cli.js', import.meta.url)));
let folder = '';
beforeAll(() => {
  expect(built, 'npm run build comes first').toBe(true);
  folder = mkdtempSync(join(tmpdir(), 'limpet-cli-'));
  writeFileSync(join(folder, 'app.mjs'), '');
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function limpet(...args: string[]) {
  const { LIMPET_PORT: _, ...env } = process.env;
  const { status, stdout, stderr } = spawnSync(process.execPath, [bin, ...args], {
    cwd: folder,
    env,
    encoding: 'utf8',
  });
  return { status, stdout, stderr };
}

test('prints the version and the help on standard output, and exits 0', () => {
  expect(limpet('--version')).toEqual({ status: 0, stdout: '5.0.0\n', stderr: '' });
  const { status, stdout, stderr } = limpet();
  expect([status, stderr]).toEqual([0, '']);
  for (const { name } of commands) expect(stdout).toContain(`\n  ${name} `);
  expect(stdout).toContain('\nDeploy a version\n  deploy ');
});

test.each([
  ['start app.mjs -p 3000', 'unknown option -p: did you mean --port?'],
  ['start app.mjs -i 4', 'unknown option -i: did you mean --nodes?'],
  ['start app.mjs -d', 'limpet service install`, or `nohup '],
  ['start app.mjs -x', 'unknown option -x ['],
  ['start app.mjs --preset dev', 'did you mean development?'],
  ['logs -n 5', 'did you mean --lines?'],
  ['ls', 'did you mean limpet status?'],
  ['app.mjs', 'did you mean limpet start app.mjs?'],
])('names the right spelling for limpet %s, and nothing else', (line, advice) => {
  const { status, stderr } = limpet(...line.split(' '));
  expect([status, stderr]).toEqual([2, expect.stringContaining(advice)]);
  expect(stderr.match(/^ {2}- /gm)?.length ?? 1).toBe(1);
});

test.each([
  ['curl n1 debug -X get -H nameless', /the path is debug.*-H is "nameless".*-X is get/s],
  ['canary stop', /does not know "stop"/],
  ['canary recall', /usage: limpet canary recall/],
])('refuses limpet %s before it looks for a cluster', (line, why) => {
  expect(limpet(...line.split(' '))).toMatchObject({ status: 2, stderr: expect.stringMatching(why) });
});

test('has examples in the help of every command', () => {
  for (const command of commands) {
    const { name, examples } = command;
    const stdout = formatCommandHelp(command, { columns: 100 });
    expect(stdout).toContain(`limpet ${command.usage}`);
    expect(examples.length, name).toBeGreaterThan(0);
    expect(stdout, name).toContain(`Examples\n  ${examples[0]?.[0]}`);
    // drill and compare start their own clusters, receive asks the service's, and the others need none.
    expect(stdout.includes('--run-dir')).toBe(
      !['drill', 'compare', 'receive', 'completion', 'backup', 'restore'].includes(name),
    );
  }
});

test('prints the help of a command for --help after it', () => {
  const { status, stdout } = limpet('drain', 'n1', '--help');
  expect([status, stdout]).toEqual([0, limpet('help', 'drain').stdout]);
  expect(stdout).toContain('Examples');
});

test('lists every option of start with flag, variable, default and range, in 100 columns', () => {
  const start = commands.find(({ name }) => name === 'start');
  const text = start === undefined ? '' : formatCommandHelp(start, { all: true, columns: 200 });
  const flat = text.replace(/\s+/g, ' ');
  for (const name of optionNames) {
    expect(flat).toContain(`${flagOf(name)} ${options[name].reader.placeholder}`);
    expect(flat).toContain(flagOf(name));
    expect(flat).toContain(environmentOf(name));
    expect(flat).toContain(`allowed: ${options[name].reader.allowed}`);
  }
  for (const line of text.split('\n')) expect(line.length, line).toBeLessThanOrEqual(100);
});

test('accepts -h for every command, and shows twelve options of start unless all are requested', () => {
  for (const { name } of commands) expect(readCommandLine([name, '-h']).flags.has('-h'), name).toBe(true);
  const listed = (...args: string[]) => limpet('start', ...args).stdout.match(/^ {2}--(?!help)[\w-]+(?= [^a-z]|$)/gm);
  expect(listed('-h')).toHaveLength(12);
  expect(listed('--help', 'all')).toHaveLength(optionNames.length);
});

test('fits the -h of every command on a screen', () => {
  const long = commands.filter((command) => formatCommandHelp(command).trimEnd().split('\n').length > screenLines);
  expect(long.map(({ name }) => name)).toEqual([]);
});

test('takes the app from the configuration file, relative to that file, unless the command line names one', () => {
  mkdirSync(join(folder, 'shop'));
  writeFileSync(join(folder, 'shop/server.mjs'), '');
  const check = (text: string, ...words: string[]) => {
    writeFileSync(join(folder, 'shop/limpet.yaml'), text);
    return JSON.parse(limpet('check', ...words, '--config', 'shop/limpet.yaml', '--json').stdout);
  };
  expect(check('app: node server.mjs --fast').app).toMatch(/\/shop\/server\.mjs$/);
  expect(check('app: server.mjs', 'app.mjs').app).toMatch(/\/app\.mjs$/);
  expect(check('app: [a]').error.message).toContain('"app" must be a file or a command');
});

test.each([60, 80])('fits the help into %i columns', (columns) => {
  const pages = [true, false].flatMap((all) => commands.map((command) => formatCommandHelp(command, { columns, all })));
  const lines = [formatHelp(commandGroups, '0.9.0', columns), ...pages].flatMap((page) => page.split('\n'));
  expect(lines.filter(({ length }) => length > columns)).toEqual([]);
});

test('suggests a name for a misspelt command or option, and exits 2', () => {
  const command = limpet('statsu');
  expect([command.status, command.stdout]).toEqual([2, '']);
  expect(command.stderr).toBe('limpet: unknown command statsu: did you mean status? [LIMPET_USAGE]\n');
  const option = limpet('start', 'app.mjs', '--prot', '80', '--nodes', '0');
  expect(option.status).toBe(2);
  expect(option.stderr).toContain(
    '  - unknown option --prot: did you mean --port?\n  - --nodes is 0: expected a whole number',
  );
});

test('names missing, surplus and invalid arguments, and exits 2', () => {
  expect(limpet('start').stderr).toContain('limpet start needs a file: limpet start <file>');
  expect(limpet('status', 'n1').stderr).toContain('"n1" is an unexpected argument');
  expect(limpet('kill', 'two').stderr).toContain('"two" is not a node: nodes are called n1, n2, …');
  expect(limpet('kill', 'n2', '--signal', 'KIL').stderr).toContain('did you mean SIGKILL?');
  const missing = limpet('start', 'ap.mjs');
  expect([missing.status, missing.stderr]).toEqual([
    2,
    'limpet: cannot start ap.mjs: there is no such file: did you mean app.mjs? [LIMPET_APP_FILE]\n',
  ]);
});

test('exits 1 without a cluster in the run directory, with JSON if that was requested', () => {
  for (const [name, ...words] of [['status'], ['stop'], ['session'], ['kill', 'n1']]) {
    const { status, stderr } = limpet(name ?? '', ...words);
    expect([name, status]).toEqual([name, 1]);
    expect(stderr).toContain('LIMPET_NO_CLUSTER');
  }
  const { status, stdout } = limpet('status', '--json');
  expect([status, JSON.parse(stdout).error.code]).toEqual([1, 'LIMPET_NO_CLUSTER']);
});

test('prints valid settings with their origin, and exits 0', () => {
  const { status, stdout } = limpet('check', 'app.mjs', '--port', '81', '--json');
  expect(status).toBe(0);
  const found = JSON.parse(stdout);
  expect(found.app).toMatch(/app\.mjs$/);
  expect([found.settings.port, found.origins.port, found.origins.nodes]).toEqual([81, 'flag', 'default']);
  expect(found.pools).toEqual([]);
});

const rowsOf = (stdout: string): string[][] =>
  stdout
    .trimEnd()
    .split('\n')
    .map((line) => line.split(/ {2,}/));

test('prints only the settings that were made and counts the others, unless all are requested', () => {
  const hint = 'options have their default: limpet check --all prints them';
  expect(limpet('check').stdout).toBe(`all ${optionNames.length} ${hint}\n`);
  const flags = ['--port', '8080', '--stickiness', 'route,ip', '--preset', 'production'];
  expect(rowsOf(limpet('check', ...flags).stdout)).toEqual([
    ['setting', 'value', 'from'],
    ['balancers', '2', 'preset production'],
    ['port', '8080', 'flag'],
    ['log', 'json', 'preset production'],
    ['accessLog', 'json', 'preset production'],
    ['stickiness', 'route,ip', 'flag'],
    ['preset', 'production', 'flag'],
    [`${optionNames.length - 6} other ${hint}`],
  ]);
  expect(rowsOf(limpet('check', ...flags, '--all').stdout)).toEqual(
    expect.arrayContaining([
      ['port', '8080', 'flag'],
      ['nodes', '1', 'default'],
      ['hangTimeout', '30s', 'default'],
    ]),
  );
});

test('prints a stickiness without methods as none', () => {
  writeFileSync(join(folder, 'unsticky.yaml'), 'pools:\n  shop: { stickiness: none, upstream: { n1: http://a } }\n');
  expect(rowsOf(limpet('check', '--stickiness', 'none').stdout)).toContainEqual(['stickiness', 'none', 'flag']);
  const rows = rowsOf(limpet('check', '--config', 'unsticky.yaml').stdout);
  expect(rows).toContainEqual(['pools.shop.stickiness', 'none', 'file']);
});

test('says in -h which options may be repeated', () => {
  const entries = limpet('start', '-h').stdout.replace(/\n {3,}/g, ' ');
  const repeated = entries.match(/(?<=^ {2})--[\w-]+(?= .*May be repeated)/gm);
  expect(repeated).toEqual(['--job', '--env-file', '--trust-proxy', '--preset']);
});

test('gives --run-dir and --config one line each in -h, and explains them in --help all', () => {
  expect(limpet('stop', '-h').stdout).toMatch(/^ {2}--run-dir .*\n {2}--config .*\n {2}-h, /m);
  expect(limpet('stop', '--help', 'all').stdout).toContain('[LIMPET_RUN_DIR]');
});

test('prints every value of the pools in a YAML file with its origin', () => {
  const file = join(folder, 'pools.yaml');
  const shop = '{ preset: tomcat, upstream: { n1: http://a, n2: { url: http://b, weight: 2 } } }';
  writeFileSync(file, `slowStart: 30s\npools:\n  shop: ${shop}\n`);
  const { status, stdout } = limpet('check', '--config', file, '--all');
  expect(status).toBe(0);
  expect(rowsOf(stdout)).toEqual(
    expect.arrayContaining([
      ['pools.shop.upstream.n1.url', 'http://a:80', 'file'],
      ['pools.shop.upstream.n1.weight', '1', 'default'],
      ['pools.shop.upstream.n2.weight', '2', 'file'],
      ['pools.shop.stickiness.learn.cookie', 'JSESSIONID', 'preset tomcat'],
      ['pools.shop.slowStart', '30s', 'as slowStart'],
    ]),
  );
});

test('reports all problems of invalid settings, and exits 2', () => {
  const { status, stderr } = limpet('check', '--balancers', '99', '--trust-proxy', 'moon');
  expect(status).toBe(2);
  expect(stderr).toContain('--balancers is 99');
  expect(stderr).toContain('--trust-proxy is moon');
});

test('points to WSL on Windows and exits 1, but still prints the help', () => {
  const asWindows = 'data:text/javascript,Object.defineProperty(process, "platform", { value: "win32" })';
  const run = (...args: string[]) =>
    spawnSync(process.execPath, ['--import', asWindows, bin, ...args], { cwd: folder, encoding: 'utf8' });
  for (const args of [['start', 'app.mjs'], ['status']]) {
    const { status, stdout, stderr } = run(...args);
    expect([status, stdout]).toEqual([1, '']);
    expect(stderr).toMatch(/^limpet: Limpet does not run on Windows itself: .* WSL .*\[LIMPET_WINDOWS\]\n$/);
  }
  expect(run('help').status).toBe(0);
});
