import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync, renameSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { rootCertificates } from 'node:tls';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { SiteFolder } from '../../testing/site-folder.ts';
import { describeWithheld } from './survey.ts';
import { decodePath } from './url-paths.ts';
import { explainPrivateName } from './withheld-files.ts';

let site: SiteFolder;
beforeEach(() => {
  site = new SiteFolder().put({ 'public/404.html': 'lost', 'public/docs/open.txt': 'open' });
});
afterEach(() => site.close());

const pieces = [
  ...['/', '/', '/', '/..', '/..', '/../', '.', '..', '%2e', '%2E%2e', '%2f', '%5c', '\\', '%00', '%25', '%252e', '%'],
  ...['%c0%ae', '%c0%af', '%ef%bc%8f', '%e2%80%ae', ';', '?', '%20', '%0a', '-old', '/.well-known', '.html'],
  ...['/docs', '/docs', '/files', '/private', '/public', '/out', '/secret.txt', '/secret', '/open.txt', '/.env'],
];
const plainPaths = fc.array(fc.constantFrom(...pieces), { maxLength: 7 }).map((parts) => `/${parts.join('')}`);
const spelled = (...spellings: readonly string[]) => fc.constantFrom(...spellings);
const [slash, dots] = [
  spelled('/', '/', '/', '%2f', '%5c', '//'),
  spelled('..', '..', '%2e%2e', '.%2E', '%252e%252e', '.'),
];
/** These aim at a file that exists, so most of them would find it if a check were missing. */
const escapes = fc
  .tuple(
    spelled('', '/docs', '/files', '/.well-known'),
    fc.array(fc.tuple(slash, dots), { minLength: 1, maxLength: 2 }),
    slash,
    spelled('private/secret.txt', 'private/secret', 'private/', 'public-old/secret.txt', 'secret.txt'),
  )
  .map((parts) => parts.flat(2).join(''));
const paths = fc.oneof(plainPaths, escapes);

test('no decoded path leaves the folder to which it is appended', async () => {
  const staysInside = (written: string): void => {
    const path = decodePath(written);
    if (path !== null) expect(resolve(`/srv/public${path}`)).toBe(`/srv/public${path}`.replace(/\/$/, ''));
  };
  await fc.assert(fc.property(fc.oneof(paths, fc.string()), staysInside), { numRuns: 5_000 });
});

test('no generated path gets a file from outside the folders', async () => {
  site.put({
    ...Object.fromEntries(
      ['secret.txt', 'private/secret.txt', 'private/secret.html', 'private/index.html', 'public-old/secret.txt']
        .concat(['public/.env', 'public/.well-known/.env', 'files-old/secret.txt'])
        .map((name) => [name, 'SECRET']),
    ),
    'files/open.txt': 'open',
    'public/out': { link: '../private' },
    'public/secret.txt': { link: '../secret.txt' },
  });
  const folders = [
    { prefix: '/files', folder: site.at('files') },
    { prefix: '', folder: site.at('public') },
  ];
  await site.serve({ folders });
  expect([await site.show('/docs/open.txt'), await site.show('/files/open.txt')]).toEqual(['200 open', '200 open']);
  const isSafe = async (path: string): Promise<void> => {
    expect(await site.show(path)).toMatch(/^(?:200 open$|404 lost$|400 )/);
  };
  await fc.assert(fc.property(paths, isSafe), { numRuns: 600, examples: [['/out/'], ['/files-old/secret.txt']] });
  // Only files inside the folders are even looked at.
  expect(site.warnings.filter((line) => !/\/(?:public|files)\//.test(line) || line.includes('/../'))).toEqual([]);
});

test('withholds private files, and logs the reason for each', async () => {
  const key = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' });
  const database = new DatabaseSync(site.at('public/data'));
  database.exec('pragma journal_mode = wal; create table users (name)');
  const files = {
    '.git/config': ['', 'dot'],
    'index.PHP': ['', 'script'],
    'dump.sql.gz': ['', 'database'],
    'db.json': ['', 'database'],
    'site.key': ['', 'key file'],
    'about.html~': ['', 'backup'],
    'limpet.config.yaml': ['', 'configuration'],
    'limpet.config copy.yaml': ['', 'configuration'],
    'master.key': ['0123456789abcdef0123456789abcdef\n', 'key file'],
    'chain.pem': [`${rootCertificates.join('\n')}\n${key}`, 'key file'],
    'text.pem': [`priv:\n 0a:1b\n${rootCertificates[0]}`, 'key file'],
    'values.yaml': [`key: |\n${String(key).replace(/^/gm, '  ')}`, 'private key'],
    'notes.md': [`The key:\r\n${String(key).replaceAll('\n', '\r\n')}`, 'private key'],
    'package-lock.json': ['', 'package'],
    'node_modules/a/index.js': ['', 'package'],
    'copy.bin': [readFileSync(site.at('public/data')), 'SQLite'],
    'log.bin': [readFileSync(site.at('public/data-wal')), 'SQLite'],
    id_ed25519: [key, 'private key'],
    'account.json': [JSON.stringify({ private_key: key }), 'private key'],
    'outside.txt': [{ link: '../notes.txt' }, 'symlink'],
    'inside.txt': [{ link: '.git/config' }, 'dot'],
    'run/token': ['', 'the run directory'],
    'token.txt': [{ link: 'run/token' }, 'the run directory'],
  } as const;
  database.close();
  site.put({ 'notes.txt': '' });
  for (const [name, [content]] of Object.entries(files)) site.put({ [join('public', name)]: content });
  await site.serve({ withheld: [{ path: site.at('public/run'), why: 'it belongs to the run directory' }] });
  for (const [name, [, why]] of Object.entries(files)) {
    expect(await site.show(encodeURI(join('/', name))), name).toBe('404 lost');
    expect(site.warnings.pop(), name).toMatch(
      new RegExp(`withheld a file: .*${why}.* ${join(site.at('public'), name)}$`),
    );
  }
  expect(await site.show('/.missing')).toBe('404 lost');
  expect(site.warnings).toEqual([]);
});

test('withholds copies of private files, archives of the site and logs', () => {
  const copies = ['.save.1', '.backup', '.bak2', '.bak-20270108', '_old', '-bak', '.old.gz', '.swo', '.tmp', '.copy'];
  const names = [
    ...copies.map((ending) => `config.php${ending}`),
    ...['prod.env.local', 'dump.sql.tar.gz', 'dump.sql.7z', 'db.json.1', 'backup.tgz', 'site-backup-2027-01-08.zip'],
    ...['ecosystem.config.cjs', 'nohup.out', 'logs/access.log.2.gz'],
    ...['config/database.json', 'config/database.yml', 'users-database.json', 'blog/db.json', 'docs/database.yml'],
    ...['lang/config/database.yml', 'docs/prod-database.json', 'blog/data/users-database.json'],
  ];
  expect(names.filter((name) => explainPrivateName(`/${name}`) === null)).toEqual([]);
  const open = ['backup.html', 'backup-tool-1.2.tar.gz', 'logo.old.png', 'how-old', 'v1.old/a.js', 'a.log.js'];
  expect(open.filter((name) => explainPrivateName(`/${name}`) !== null)).toEqual([]);
});

test('withholds a private key in a CommonJS file, in a diff, and in JSON with escapes', async () => {
  const [begin, line] = [
    '-----BEGIN EC PRIVATE KEY-----',
    'MHcCAQEEIBkg4LVWM9nuwNSk3yByx+ZpYRTBnVJkJpKa+8nNgm1EoAoGCCqGSM49',
  ];
  const files = {
    'config.cjs': `module.exports = { key: "${begin}\\n${line}" };`,
    'fix.diff': `@@ -1,2 +0,0 @@\n-${begin}\n-${line}\n`,
    'tls.json': `"-----END CERTIFICATE-----\\n${begin}\\n${line.replaceAll('+', '\\u002B')}"`,
  };
  for (const [name, content] of Object.entries(files)) site.put({ [`public/${name}`]: content });
  await site.serve();
  for (const name of Object.keys(files)) expect((await site.get(`/${name}`)).status, name).toBe(404);
});

test('serves the files that only resemble private ones', async () => {
  const files = {
    '.well-known/security.txt': 'contact',
    'assets/node_modules/icons.ttf': 'font',
    'keys.html': '<pre>-----BEGIN PRIVATE KEY-----\n…',
    'feed.json': '{}',
    'index.xml': `<item>It begins:\n-----BEGIN OPENSSH PRIVATE KEY-----\n…</item><guid>${'0a'.repeat(20)}</guid>`,
    'locales/en/database.json': '{}',
    'data/posts/choosing-a-database.json': '{}',
    'roots.pem': rootCertificates.join('\n').replaceAll('\n', '\r\n'),
    'apt.key': '-----BEGIN PGP PUBLIC KEY BLOCK-----\nVersion: 2\n\nmQIN\n=a1b2\n-----END PGP PUBLIC KEY BLOCK-----\n',
    'sql.js': '',
    'main.db.js': '',
  };
  for (const [name, content] of Object.entries(files)) site.put({ [`.output/public/${name}`]: content });
  await site.serve({ folders: [{ prefix: '', folder: site.at('.output/public') }] });
  for (const name of Object.keys(files)) expect((await site.get(`/${name}`)).status, name).toBe(200);
});

test("--publish serves what looks private, but no upload and none of Limpet's files, and the list agrees", async () => {
  const served = ['examples/a/b.py', 'demo.sqlite', '.config/site.json'];
  const listed = ['.env', 'examples/.env', 'db.json', 'a\n.log'];
  const hidden = [
    'examples/uploads/a.py',
    'examples/vars.txt',
    'examples/limpet.config.json',
    '.limpet/token',
    '.git/config',
  ];
  for (const name of [...served, ...listed, ...hidden]) site.put({ [`public/${name}`]: 'SQLite format 3\0' });
  site.put({ 'public/examples/link.txt': { link: '../db.json' }, 'public/out': { link: '..' }, 'public/_Headers': '' });
  const plan = {
    folders: [{ prefix: '', folder: site.at('public') }],
    withheld: [{ path: site.at('public/examples/vars.txt'), why: 'it belongs to an env file' }],
    sandboxed: [],
    published: ['/examples/**', '/*.sqlite', '/.config/*', '/.limpet/*'],
  };
  await site.serve(plan);
  for (const name of [...served, ...listed, ...hidden, 'examples/link.txt'])
    expect((await site.get(encodeURI(`/${name}`))).status, name).toBe(served.includes(name) ? 200 : 404);
  expect(await describeWithheld(plan, Number.POSITIVE_INFINITY)).toEqual([
    '--static withholds /.env, /.git/, /examples/.env: a name in its path begins with a dot',
    '--static withholds /a%0A.log: its name suggests a log file',
    '--static withholds /db.json, /examples/link.txt: its name suggests a database',
    expect.stringContaining('withholds /out/: a symlink leads out'),
    expect.stringContaining('--publish'),
    '--static reads no headers from /_Headers: name the file _headers',
  ]);
  expect(await describeWithheld(plan, 0)).toEqual([expect.stringContaining('checked only the first 0 names')]);
});

test.each([true, false])('takes a page below uploads for an upload unless the site is alone: %s', async (isAlone) => {
  site.put({ 'public/docs/uploads/index.html': '', 'public/kept/a.html': '', 'data/a.html': '' });
  const folders = [
    { prefix: '/uploads', folder: site.at('data') },
    { prefix: '', folder: site.at('public') },
  ];
  await site.serve({ folders, sandboxed: [site.at('public/kept')], ...(isAlone && { isAlone }) });
  const policies = ['/docs/uploads/', '/kept/a', '/uploads/a'].map((path) =>
    site.header(path, 'content-security-policy'),
  );
  expect(await Promise.all(policies)).toEqual([isAlone ? undefined : 'sandbox', 'sandbox', 'sandbox']);
  expect(site.warnings).toEqual(isAlone ? [] : [expect.stringContaining('has sandboxed a page')]);
});

test('logs a withheld file only a few times', async () => {
  await site.put({ 'public/.env': '' }).serve();
  for (let count = 0; count < 30; count++) await site.get('/.env');
  expect(site.warnings).toHaveLength(10);
});

test('lists no folder, and does not wait for a pipe', async () => {
  execFileSync('mkfifo', [site.at('public/pipe')]);
  await site.serve();
  for (const path of ['/', '/docs', '/docs/', '/pipe']) expect(await site.show(path)).toBe('404 lost');
});

test('stops serving a folder that is moved out and replaced with a symlink', async () => {
  await site.serve();
  expect(await site.show('/docs/open.txt')).toBe('200 open');
  renameSync(site.at('public/docs'), site.at('docs'));
  site.put({ 'public/docs': { link: '../docs' } });
  await vi.waitFor(async () => expect(await site.show('/docs/open.txt')).toBe('404 lost'), { timeout: 10_000 });
});

test('follows a symlink to the same folder in shared, and to nothing else there', async () => {
  site.put({
    'shared/public/avatars/a.html': 'avatar',
    'shared/notes.txt': 'SECRET',
    'public/avatars': { link: '../shared/public/avatars' },
    'public/notes.txt': { link: '../shared/notes.txt' },
  });
  await site.serve({ sandboxed: [site.at('shared')] });
  expect([await site.show('/avatars/a.html'), await site.show('/notes.txt')]).toEqual(['200 avatar', '404 lost']);
  expect(await site.header('/avatars/a.html', 'content-security-policy')).toBe('sandbox');
});

test('sandboxes what may be an upload, by whichever path it is reached', async () => {
  const names = ['a.html', 'a.xhtml', 'a.xml', 'a.svg', 'a.xsl', 'a.mml', 'index.html'];
  site.put({
    ...Object.fromEntries(names.map((name) => [`shared/media/${name}`, '<a/>'])),
    'shared/media/a.pdf': '',
    'public/Uploads/a.html': '',
    'public/media': { link: '../shared/media' },
    'public/cv.html': { link: 'media/a.html' },
    'public/page.html': '',
    'public/logo.svg': '',
  });
  const folders = [
    { prefix: '/m', folder: site.at('shared/media') },
    { prefix: '', folder: site.at('public') },
  ];
  await site.serve({ folders, sandboxed: [site.at('public/media')] });
  const policyOf = (path: string) => site.header(path, 'content-security-policy');
  for (const path of [
    ...names.map((name) => `/m/${name}`),
    '/m/',
    '/m/a',
    '/media/a.html',
    '/cv.html',
    '/Uploads/a.html',
  ])
    expect(await policyOf(path), path).toBe('sandbox');
  expect(await Promise.all(['/m/a.pdf', '/page.html', '/logo.svg'].map(policyOf))).toEqual([
    undefined,
    undefined,
    "script-src 'none'",
  ]);
});
