import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readlinkSync, renameSync, statSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { brotliDecompressSync } from 'node:zlib';
import { attempt } from '@limpet/core';
import { platform } from '@limpet/system';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { until, type WorkerHandler } from '../../testing/harness.ts';
import { SiteFolder } from '../../testing/site-folder.ts';
import { poolOf } from '../../testing/test-upstream.ts';
import { FileReader, openFilesMax } from './file-reader.ts';

let site: SiteFolder;
beforeEach(() => {
  site = new SiteFolder().put({
    'public/index.html': 'home',
    'public/about.html': 'about',
    'public/docs/index.html': 'docs',
    'public/café menu.txt': '0123456789',
    'public/empty.txt': '',
    'public/assets/a.js': 'script',
  });
});
afterEach(() => site.close());

const asPage = ['Accept: text/html'];
const menu = '/caf%C3%A9%20menu.txt';

async function download(path: string, headers: Record<string, string> = {}): Promise<IncomingMessage> {
  const [response] = await once(get({ host: '127.0.0.1', port: site.port, path, headers, agent: false }), 'response');
  return response.on('error', () => {});
}

describe('a site of files alone', () => {
  test.each(['fast', 'careful'] as const)('finds its pages in the %s lane', async (lane) => {
    await site.serve({}, { lane, healthPath: '/up' });
    const pages = {
      '/': 'home',
      '/about': 'about',
      '/docs/?a': 'docs',
      [menu]: '0123456789',
      '/empty.txt': '',
      '/up': 'ok\n',
    };
    for (const [path, text] of Object.entries(pages)) expect(await site.show(path)).toBe(`200 ${text}`);
    expect(await site.header('/docs?a=1', 'location')).toBe('/docs/?a=1');
    expect((await site.get('/missing')).status).toBe(404);
    expect((await site.get('/about.html', ['Content-Length: 0'], 'POST')).status).toBe(404);
    const { head, body } = await site.get('/about', [], 'HEAD');
    expect([head, body]).toEqual([expect.stringMatching(/text\/html; charset=utf-8.*nosniff.*Length: 5/s), '']);
  });

  test('merges doubled slashes, and redirects to no other host', async () => {
    await site.serve();
    for (const path of ['//assets/a.js', '/assets///a.js']) expect(await site.show(path)).toBe('200 script');
    expect(await site.header('//docs?a=//', 'location')).toBe('/docs/?a=//');
  });

  test("serves no file of a pool's path, however that is spelled", async () => {
    const pools = [poolOf([], { paths: ['/docs', '/about.html', '/caf%C3%A9%20menu.txt'] })];
    await site.serve({}, { pools });
    for (const path of ['/%64ocs/index.html', '//docs/', '/%64ocs', '/about', '/caf%c3%a9%20menu.txt'])
      expect((await site.get(path)).status, path).toBe(404);
    expect(await site.show('/%61ssets/a.js')).toBe('200 script');
  });

  test("serves no page of a pool's path in place of a missing file", async () => {
    const folders = [{ prefix: '/docs', folder: site.at('public/docs') }];
    await site.serve({ folders }, { spa: true, pools: [poolOf([], { paths: ['/docs'] })] });
    for (const path of ['//docs/', '/%64ocs/route']) expect((await site.get(path, asPage)).status, path).toBe(404);
  });

  test('lets browsers keep only the existing files below --immutable', async () => {
    await site.put({ 'public/assets-old/main.3f2a1b9c.js': '', 'public/404.html': '' });
    await site.serve({}, { immutable: ['/assets'], spa: true });
    expect(await site.header('/assets/a.js', 'cache-control')).toBe('max-age=31536000, immutable');
    for (const path of ['/', '/assets-old/main.3f2a1b9c.js', '/assets/gone.js'])
      for (const lines of [[], asPage]) expect(await site.header(path, 'cache-control', lines), path).toBe('no-cache');
  });

  test('serves the page of a single-page app only to requests for a page', async () => {
    const folders = ['/docs', ''].map((prefix) => ({ prefix, folder: site.at(`public${prefix}`) }));
    await site.put({ 'public/404.html': 'lost' }).serve({ folders }, { spa: true });
    expect(await site.show('/users/ann.lee', asPage)).toBe('200 home');
    expect(await site.show('/docs/users/ann', asPage)).toBe('200 docs');
    expect(await site.show('/assets/gone.js', ['Accept: */*'])).toBe('404 lost');
    for (const lines of [[], ['Accept: */*']]) expect(await site.show('/orders/7', lines)).toBe('200 home');
    for (const path of ['/.git/HEAD', '/.well-known/webfinger']) expect(await site.show(path)).toBe('404 lost');
    expect(await site.show('/orders/7', ['Accept: application/json'])).toBe('404 lost');
    site.put({ 'public/200.html': 'shell' });
    expect([await site.show('/orders/7'), await site.show('/')]).toEqual(['200 shell', '200 home']);
  });

  test('follows a symlink to a release at once', async () => {
    site.put({ 'next/index.html': 'next', current: { link: 'public' }, moved: { link: 'next' } });
    await site.serve({ folders: [{ prefix: '', folder: site.at('current') }] });
    expect(await site.show('/')).toBe('200 home');
    renameSync(site.at('moved'), site.at('current'));
    expect(await site.show('/')).toBe('200 next');
  });
});

describe('beside an app', () => {
  const app: WorkerHandler = ({ url, method }, response) => {
    response.statusCode = url?.includes('gone') ? 404 : 200;
    response.end(`app ${method}`);
  };

  test('only exact names count, except below a prefix', async () => {
    const folders = [
      { prefix: '/help', folder: site.at('public/docs') },
      { prefix: '', folder: site.at('public') },
    ];
    await site.put({ 'public/.env': '' }).serve({ folders }, {}, app);
    for (const path of ['/', '/about', '/docs/', '/.env', '/help/other', '/helpindex.html', '/%zz'])
      expect(await site.show(path), path).toBe('200 app GET');
    expect(await site.show('/about.html', ['Content-Length: 0'], 'POST')).toBe('200 app POST');
    expect([await site.show('/about.html'), await site.show('/help/')]).toEqual(['200 about', '200 docs']);
  });

  test("sandboxes the app's response if its path may name an upload, and no other page", async () => {
    const folders = [
      { prefix: '/userFiles', folder: site.at('data') },
      { prefix: '', folder: site.at('public') },
    ];
    // The app's response has the size of p.html and a/index.html.
    site.put({ 'data/p.html': '123', 'data/db.html': 'SQLite format 3\0', 'public/uploads/a/index.html': '123' });
    site.put({ 'public/uploads/index.html': '', 'public/uploads/new.html': '<script>' });
    await site.serve({ folders, sandboxed: [site.at('data')] }, {}, (_, response) => {
      response.setHeader('Content-Type', 'text/html').end('app');
    });
    const policyOf = (path: string) => site.header(path, 'content-security-policy');
    for (const path of [
      ...['//p.html', '/./p.html', '/x/../p.html', '/%2Fp.html', '/p.html;a', '/db.html'].map(
        (one) => `/userFiles${one}`,
      ),
      ...[
        '/USERFILES/p.html',
        '/userfiles/p',
        '/uploads/a/',
        '/uploads/a',
        '/Uploads/a/index.html',
        '/uploads/a%2findex.html',
      ],
    ])
      expect(await policyOf(path), path).toBe('sandbox');
    for (const path of [
      '/userFiles/',
      '/userFiles/new',
      '/Uploads/a/edit',
      '/./about.html',
      '/uploads/%00',
      '/',
      '/uploads/',
      '/uploads/new',
    ])
      expect([await site.show(path), await policyOf(path)], path).toEqual(['200 app', undefined]);
  });

  test("--spa replaces only the app's 404 for a page", async () => {
    await site.serve({}, { spa: true }, app);
    expect(await site.show('/gone/route', asPage)).toBe('200 home');
    expect(await site.show('/login', asPage)).toBe('200 app GET');
    expect(await site.show('/gone/api', ['Accept: application/json'])).toBe('404 app GET');
    site.put({ 'public/200.html': 'shell' });
    expect(await site.show('/gone/api', ['Accept: */*'])).toBe('404 app GET');
    expect(await site.show('/?gone', ['Accept: */*'])).toBe('200 home');
    expect(await site.show('/gone/route', asPage)).toBe('200 shell');
  });
});

describe('a file', () => {
  test('obeys conditions and ranges', async () => {
    await site.serve();
    const tag = await site.header(menu, 'etag');
    const cases = [
      [[`If-None-Match: "other", W/${tag}`], '304 '],
      [['If-None-Match: "other"'], '200 0123456789'],
      [[`If-Match: W/${tag}`], '412 '],
      [[`If-Match: ${tag}`, 'Range: bytes=2-4'], '206 234'],
      [['Range: bytes=-3', `If-Range: ${tag}`], '206 789'],
      [['Range: bytes=8-99'], '206 89'],
      [['Range: bytes=2-', `If-Range: W/${tag}`], '200 0123456789'],
      [['Range: bytes=0-1,5-6'], '200 0123456789'],
      [['Range: lines=0-1'], '200 0123456789'],
      [['Range: bytes=5-2'], '200 0123456789'],
      [['Range: bytes=10-'], '416 '],
    ] as const;
    for (const [lines, wanted] of cases) expect(await site.show(menu, lines), lines.join()).toBe(wanted);
    expect(await site.header(menu, 'content-range', ['Range: bytes=8-99'])).toBe('bytes 8-9/10');
  });

  test.each([65_536, 400_000, 3_000_000])('of %i bytes arrives whole, also when it is read again', async (size) => {
    const bytes = randomBytes(size);
    await site.put({ 'public/video.mp4': bytes }).serve();
    const isWhole = async (): Promise<boolean> => (await buffer(await download('/video.mp4'))).equals(bytes);
    for (let round = 0; round < 2; round++)
      expect(await Promise.all([1, 2, 3, 4, 5].map(isWhole))).not.toContain(false);
    const part = await buffer(await download('/video.mp4', { range: 'bytes=100-' }));
    expect(part.equals(bytes.subarray(100))).toBe(true);
  });

  test('gets a new tag and new compressed bytes after a build that keeps its size and time', async () => {
    await site.serve({}, { compress: true });
    const tags = new Set<string | undefined>();
    for (const word of ['one', 'two']) {
      const script = Array.from({ length: 9_000 }, (_, line) => `console.log('${word}', ${line});`).join('\n');
      writeFileSync(site.at('public/app.js'), script);
      utimesSync(site.at('public/app.js'), 1, 1);
      // Only a file that is kept in memory gets Brotli at this size.
      for (;;) {
        const response = await download('/app.js', { 'accept-encoding': 'gzip, br', 'x-forwarded-for': '192.0.2.1' });
        const body = await buffer(response);
        tags.add(response.headers.etag);
        if (response.headers['content-encoding'] !== 'br') continue;
        expect(brotliDecompressSync(body).toString() === script).toBe(true);
        break;
      }
    }
    expect(tags.size).toBe(2);
  });

  test('has the Vary of its 200 in a 304 and a 206', async () => {
    await site.put({ 'public/long.txt': 'text '.repeat(1_000) }).serve({}, { compress: true });
    for (const [path, vary] of [
      ['/long.txt', 'Accept-Encoding'],
      [menu, undefined],
    ] as const) {
      const fresh = `If-None-Match: ${await site.header(path, 'etag')}`;
      for (const [line, status] of [
        ['Accept: */*', 200],
        [fresh, 304],
        ['Range: bytes=0-4', 206],
      ] as const)
        expect([(await site.get(path, [line])).status, await site.header(path, 'vary', [line])]).toEqual([
          status,
          vary,
        ]);
    }
  });

  test('that is replaced in every turn of the event loop always arrives, whole and with a tag of its own', async () => {
    let version = 0;
    const replace = (): void => {
      writeFileSync(site.at('next'), String(++version % 10).repeat(2_000));
      // An old file is read in the thread pool.
      if (version % 2 === 0) utimesSync(site.at('next'), 1, 1);
      renameSync(site.at('next'), site.at('public/status.txt'));
      timer = setImmediate(replace);
    };
    let timer = setImmediate(replace);
    try {
      await site.serve();
      const bodies = new Map<string | undefined, string>();
      for (const { status, head, body } of await Promise.all(
        Array.from({ length: 40 }, () => site.get('/status.txt')),
      )) {
        expect(`${status} ${body}`).toMatch(/^200 (\d)\1{1999}$/);
        expect(bodies.getOrInsert(/^etag: .*/im.exec(head)?.[0], body)).toBe(body);
      }
    } finally {
      clearImmediate(timer);
    }
  });

  const largeBytes = 64 * 1024 * 1024;
  const putLarge = (): string => {
    truncateSync(site.put({ 'public/large.zip': '' }).at('public/large.zip'), largeBytes);
    utimesSync(site.at('public/large.zip'), 1, 1);
    return site.at('public/large.zip');
  };
  const overwriteWithSameTime = (path: string): void => {
    writeFileSync(path, 'new', { flag: 'r+' });
    utimesSync(path, 1, 1);
  };

  test.each([
    ['shrinks', false, (path: string) => truncateSync(path, 10)],
    ['is overwritten', false, (path: string) => writeFileSync(path, 'new', { flag: 'r+' })],
    ['is overwritten with the same size and time', false, overwriteWithSameTime],
    ['is renamed', true, (path: string) => renameSync(path, `${path}.1`)],
    ['is replaced', true, (path: string) => renameSync(site.at('public/empty.txt'), path)],
  ])('that %s during its download lets that download look complete: %s', async (_, isComplete, change) => {
    const path = putLarge();
    await site.serve();
    const response = await download('/large.zip');
    change(path);
    await new Promise((resolve) => response.on('close', resolve).resume());
    expect(response.complete).toBe(isComplete);
  });

  const countOpen = (path: string): number =>
    readdirSync('/proc/self/fd').filter((fd) => attempt(() => readlinkSync(`/proc/self/fd/${fd}`), '') === path).length;

  test.runIf(platform.hasProc)('is closed when its stalled downloads are cancelled', async () => {
    const path = putLarge();
    await site.serve();
    const stalled = await Promise.all([1, 2, 3].map(() => download('/large.zip')));
    expect(countOpen(path)).toBe(3);
    for (const response of stalled) response.destroy();
    await until(() => countOpen(path) === 0);
  });

  test.runIf(platform.hasProc)('stays open for a bounded number of readers, and the others go on too', async () => {
    const realPath = putLarge();
    const file = { realPath, stats: statSync(realPath), readAtMs: 0 };
    const readers = Array.from({ length: openFilesMax + 20 }, () => new FileReader(file));
    for (const from of [0, 10]) {
      expect(await Promise.all(readers.map((reader) => reader.read(from, from + 10, () => {})))).not.toContain(false);
      for (const reader of readers) reader.pause();
      expect(countOpen(realPath)).toBeLessThanOrEqual(openFilesMax);
    }
    for (const reader of readers) reader.close();
    expect(countOpen(realPath)).toBe(0);
  });
});

test("--response-header reaches files, and leaves an upload's sandbox and type alone", async () => {
  site.put({ 'public/uploads/cv.html': 'cv' });
  const siteHeaders = { 'Content-Security-Policy': 'img-src *', 'Content-Type': '', 'Cache-Control': 'max-age=60' };
  await site.serve({ sandboxed: [site.at('public/uploads')] }, { siteHeaders });
  const { head } = await site.get('/uploads/cv.html');
  expect(head.match(/(?<=^content-security-policy: ).*/gim)).toEqual([expect.stringMatching(/^sandbox/), 'img-src *']);
  expect(head).toMatch(/^content-type: text\/html/im);
  for (const path of ['/', '/docs', '/assets/a.js'])
    expect(await site.header(path, 'cache-control')).toBe('max-age=60');
});
