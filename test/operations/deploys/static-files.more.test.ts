import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { makeSite, write } from '../pushes/push-site.ts';

const appOf = (name: string): string => `import { createServer } from 'node:http';
createServer((req, res) => res.writeHead(req.url === '/api' ? 200 : 404).end('${name}')).listen(process.env.PORT);`;

test('the files of --static follow the version through a test, a kept version, a rollback and a canary', async () => {
  const folder = temporaryFolder();
  for (const name of ['a', 'b', 'c']) {
    write(join(folder, name, 'app.mjs'), appOf(name));
    for (const file of ['index.html', 'site.css', `${name}.js`]) write(join(folder, name, 'public', file), name);
    write(join(folder, name, 'public/_headers'), `/*.css\n  X-Release: ${name}\n  Content-Length: 1\n`);
    for (const file of ['db.json', 'demo.py']) write(join(folder, name, 'public', file), name);
  }
  symlinkSync('a', join(folder, 'current'));
  const point = (name: string) => runCommand('ln', ['-sfn', name, 'current'], { folder });
  const flags = ['--static', 'current/public', '--spa', '--publish', '*.py', '--version-header', 'x-version'];
  const cluster = await startCluster({ app: 'current/app.mjs', nodes: 2, folder, flags });
  const get = (path: string, headers: Record<string, string> = {}) =>
    fetchOnce(new URL(path, cluster.url), { headers });
  const seen = async (headers: Record<string, string> = {}): Promise<string> => {
    const responses = await Promise.all(
      ['/api', '/site.css', '/a.js', '/b.js', '/c.js'].map((path) => get(path, headers)),
    );
    return responses.map(({ status, body }) => (status === 200 ? body : '-')).join(' ');
  };
  /** The version of a new visitor's page, and what that page then gets. */
  const visit = async (): Promise<string> => {
    const page = await get('/users/ann', { accept: 'text/html', 'sec-fetch-dest': 'document' });
    const cookie = (page.headers['set-cookie'] ?? []).map((line) => line.split(';')[0]).join('; ');
    return `${page.body}: ${await seen({ cookie, 'sec-fetch-dest': 'empty' })}`;
  };

  await waitUntil(() => /_headers: line 3: Content-Length.*withholds \/db.json: /s.test(cluster.output()));
  expect((await get('/demo.py')).body).toBe('a');

  await point('b');
  expect(await seen()).toBe('a a a - -');
  write(
    join(folder, 'test.mjs'),
    "process.exit((await (await fetch(process.env.BASE_URL + '/site.css')).text()) === 'b' ? 0 : 1);",
  );
  await operate(cluster, 'deploy', '--over', '0s', '--keep-old', '5m', '--test', `${process.execPath} test.mjs`);
  expect(await seen()).toBe('b b a b -');
  expect(await visit()).toBe('b: b b a b -');
  expect((await get('/site.css')).headers['x-release']).toBe('b');
  await operate(cluster, 'rollback');
  expect((await get('/site.css')).headers['x-release']).toBe('a');
  expect(await seen()).toBe('a a a - -');

  await point('c');
  await operate(cluster, 'canary', 'start', 'current/app.mjs', '--name', 'next', '--share', '50');
  expect(await seen({ 'x-version': 'next' })).toBe('c c a - c');
  expect((await get('/site.css')).headers['cache-control']).toBe('private, no-cache');
  const visits = new Set<string>();
  for (let count = 0; count < 25; count++) visits.add(await visit());
  expect([...visits].sort()).toEqual(['a: a a a - -', 'c: c c a - c']);
  await operate(cluster, 'canary', 'recall', 'next');

  await operate(cluster, 'restart');
  expect(await seen()).toBe('c c - - c');
  expect((await get('/site.css')).headers['cache-control']).toBe('no-cache');
});

test('a push lists the withheld files, and is refused for a bad line in _headers', async () => {
  const site = await makeSite({
    'limpet.config.json': JSON.stringify({ static: 'public' }),
    'public/_headers': '/*\n  Basic-Auth: ann:secret\n',
    'public/dump.sql': '',
  });
  const refusal = await site.push();
  expect(refusal).toMatch(/_headers: line 2: Basic-Auth.*Nothing was deployed: the _headers file/s);
  expect(refusal).not.toContain('secret');
  await site.sh('git rm -q public/_headers');
  const output = await site.push();
  expect(output).toContain('--static withholds /dump.sql');
  expect(output).not.toContain('Nothing was deployed');
});
