import { chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readConfigFile } from './config-file.ts';
import { loadSettings } from './resolve-options.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-config-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const read = async (name: string, text: string | Buffer) => {
  writeFileSync(join(folder, name), text);
  const file = await readConfigFile(null, folder);
  rmSync(join(folder, name));
  return file?.values;
};

test.runIf(process.getuid?.() === 0)("refuses as root a file in another user's folder", async () => {
  chownSync(folder, 4_242, 0);
  await expect(read('limpet.config.json', '{}')).rejects.toThrow('so root does not trust it');
});

test('keeps YAML words as strings, and reads an empty file or only comments as no options', async () => {
  const text = '# mine\nproxyProtocol: on\nhealthCheck: off\nnodes: 2\nidle: 1h # long\n';
  const expected = { proxyProtocol: 'on', healthCheck: 'off', nodes: 2, idle: '1h' };
  expect(await read('limpet.config.yaml', text)).toEqual(expected);
  expect(await read('limpet.config.yml', text)).toEqual(expected);
  expect(await read('limpet.config.yaml', '# nothing yet\n')).toEqual({});
});

test('reports every mistake of a YAML file with its line', async () => {
  const problem =
    /limpet\.config\.yaml cannot be used: Map keys must be unique at line 2, column 1: keep one of the two; .* at line 4/;
  await expect(read('limpet.config.yaml', 'port: 1\nport: 2\nhost: [a\n')).rejects.toThrow(problem);
  await expect(read('limpet.config.yaml', '- port\n')).rejects.toThrow('it must hold one object with options as keys');
  await expect(read('limpet.config.yaml', 'port: !!binary x\n')).rejects.toThrow(/cannot be used: .*binary/);
});

test.each([
  'store: redis://:hunter2@host?prefix=shop:\n',
  'store: redis://:hunter2@host?prefix=shop:\nnodes: 2\n',
  'responseHeader: X-Frame-Options: DENY\n',
  'app: @shop/server\n',
  'pools:\n  shop:\n    hosts: [*.example.org]\n',
])('advises quotes for the YAML %j, and does not show its password', async (text) => {
  const error = await read('limpet.config.yaml', text).catch(String);
  expect(error).toMatch(/at line \d.* in quotes/);
  expect(error).not.toContain('hunter2');
});

test('refuses YAML aliases that expand without bound', async () => {
  const levels = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  const lines = levels.map((name, at) => {
    const item = at === 0 ? 'x' : `*${levels[at - 1]}`;
    return `${name}: &${name} [${Array(9).fill(item).join(', ')}]`;
  });
  await expect(read('limpet.config.yaml', lines.join('\n'))).rejects.toThrow(/alias/i);
});

test('finds the line of a YAML key, or of its nearest parent', async () => {
  writeFileSync(join(folder, 'limpet.config.yaml'), 'port: 1\npools:\n  shop:\n    upstream:\n      n1: http://a\n');
  const lineOf = (await readConfigFile(null, folder))?.lineOf;
  const paths = [
    ['port'],
    ['pools', 'shop'],
    ['pools', 'shop', 'upstream', 'n1'],
    ['pools', 'shop', 'hosts'],
    ['none'],
  ];
  expect(paths.map((path) => lineOf?.(path))).toEqual([1, 3, 5, 3, null]);
});

test('prefers the own keys of a YAML object to merged ones, and finds the lines of both', async () => {
  const text = 'x-all: &all\n  weight: 2\n  url: http://a\na: &a { <<: *all, url: http://b }\nb:\n  <<: [*a]\n';
  const values = { a: { weight: 2, url: 'http://b' }, b: { weight: 2, url: 'http://b' } };
  expect(await read('limpet.config.yaml', text)).toMatchObject(values);
  writeFileSync(join(folder, 'limpet.config.yaml'), text);
  const lineOf = (await readConfigFile(null, folder))?.lineOf;
  expect([lineOf?.(['b', 'weight']), lineOf?.(['b', 'url']), lineOf?.(['b'])]).toEqual([2, 4, 5]);
});

test('reads JSON with comments, and refuses a duplicate key with its line', async () => {
  expect(await read('limpet.config.json', '\ufeff{ // mine\r\n "port": 1, }')).toEqual({ port: 1 });
  await expect(read('limpet.config.json', '{ "port": 1,\n"port": 2 }')).rejects.toThrow(
    /limpet\.config\.json cannot be used: the key "port" appears twice at line 2, column 1/,
  );
});

test('finds a configuration file whose name is in capitals', async () => {
  expect(await read('limpet.config.YAML', 'port: 1')).toEqual({ port: 1 });
  expect(await read('Limpet.Config.JSON', '{ "port": 1 }')).toEqual({ port: 1 });
});

test('ignores no-break spaces and old line ends in YAML', async () => {
  const values = { port: 1, pools: { a: { hosts: ['b c'] } } };
  expect(await read('limpet.config.yaml', '# mine\rport:\u00a01\rpools:\r \u00a0a:\r  \u00a0 hosts: [b c]\r')).toEqual(
    values,
  );
});

test.each([
  ['a value contains an alias of itself at line 1, column 17', 'yaml', 'replayable: &p [*p]'],
  ['a value contains an alias of itself at line 2', 'yaml', 'pools: &p\n  <<: *p'],
  ['"replayable" contains itself', 'mjs', 'const p = []; p.push(p); export default { replayable: p };'],
  [
    '"pools" contains itself, or is nested more than 32 levels deep',
    'json',
    `{ "pools": ${'['.repeat(40)}${']'.repeat(40)} }`,
  ],
  ['a value contains itself, or is nested more than 32 levels deep', 'json', '['.repeat(100_000)],
  ['a value is nested more than 32 levels deep at line 1', 'yaml', '- '.repeat(10_000)],
  ['a value is nested more than 32 levels deep at line 1', 'yaml', '{'.repeat(2 ** 20)],
  // With an error for each bracket, this would take minutes.
  ['Unexpected flow-seq-end token in YAML', 'yaml', ']'.repeat(2 ** 20)],
  ['it is larger than 1 MiB', 'yaml', '#'.repeat(2 ** 20 + 1)],
])('says that %s in a .%s file', async (cause, ending, text) => {
  await expect(read(`limpet.config.${ending}`, text)).rejects.toThrow(cause);
});

test.each([
  ['yaml', '# Schlüssel\nhost: a', 'host: ü'],
  ['json', '// Schlüssel\n{ "host": "a" }', '{ "host": "ü" }'],
])('takes Latin-1 in a comment of a .%s file, and refuses it in a value', async (ending, comment, value) => {
  const readLatin = (text: string) => read(`limpet.config.${ending}`, Buffer.from(text, 'latin1'));
  expect(await readLatin(comment)).toEqual({ host: 'a' });
  await expect(readLatin(value)).rejects.toThrow(/host.* is not UTF-8: save the file as UTF-8/);
});

const numbered = (count: number, line: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => line(at)).join('\n');

test('refuses YAML merges that double at each step', async () => {
  const steps = numbered(40, (at) => `x-${at + 1}: &a${at + 1} { <<: [*a${at}, *a${at}] }`);
  await expect(read('limpet.config.yaml', `x-0: &a0 {}\n${steps}`)).rejects.toThrow(
    'its aliases expand to more than 1 MiB',
  );
});

// In quadratic time, each of these would take minutes.
test.each([
  ['YAML', 'yaml', numbered(30_000, (at) => `k${at}: 1`)],
  ['YAML with aliases', 'yaml', numbered(15_000, (at) => `k${at}: &a${at} 1\nx-${at}: *a${at}`)],
  ['JSON', 'json', `{${numbered(60_000, (at) => `"k${at}": 1,`)}}`],
])('lists only the first of very many unknown keys in %s', async (_, ending, text) => {
  writeFileSync(join(folder, `limpet.config.${ending}`), text);
  const error = await loadSettings({ flags: new Map(), environment: {}, folder, problems: [] }).catch(String);
  expect(error).toMatch(/unknown key "k49" in \S+\n {2}- there may be more$/);
});

test('refuses a long JSON string that is not closed', async () => {
  await expect(read('limpet.config.json', `"${'\\"'.repeat(400_000)}`)).rejects.toThrow(
    'unexpected end of string at line 1',
  );
});

test('refuses pools whose hosts and paths make too many routes', async () => {
  const names = Array.from({ length: 1_000 }, (_, at) => `a${at}`);
  const pools = { a: { upstream: 'n1=http://a', hosts: names, paths: names.map((name) => `/${name}`) } };
  writeFileSync(join(folder, 'limpet.config.json'), JSON.stringify({ pools }));
  const loading = loadSettings({ flags: new Map(), environment: {}, folder, problems: [] });
  await expect(loading).rejects.toThrow('has 1000000 pairs of a host and a path: at most 100000');
});
