import { renameSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { SiteFolder } from '../../testing/site-folder.ts';
import { matchHeaderRules, parseHeaderRules } from './header-rules.ts';
import { findHeaderProblems } from './survey.ts';

const match = (text: string, path: string, host = 'shop.example'): Record<string, string> =>
  Object.fromEntries(matchHeaderRules(parseHeaderRules(text).rules, host, [path]).values());

describe('the rules of _headers', () => {
  test('add up, join repeated values, and remove those of earlier rules', () => {
    const text = `# A comment
/*
  Content-Security-Policy: default-src 'self'
  X-Frame-Options: DENY
/static/*
  X-Robots-Tag: nosnippet
https://:project.Pages.dev/*
  X-Robots-Tag: noindex
/*.jpg
  ! content-security-policy
  X-Frame-Options: DENY`;
    expect(parseHeaderRules(text).problems).toEqual([]);
    expect(match(text, '/static/a/b.jpg', 'shop.pages.dev')).toEqual({
      'content-security-policy': '',
      'X-Frame-Options': 'DENY',
      'X-Robots-Tag': 'nosnippet, noindex',
    });
    expect(match(text, '/staticXjpg')).toEqual({
      'Content-Security-Policy': "default-src 'self'",
      'X-Frame-Options': 'DENY',
    });
  });

  test("put the path's text into a value as text", () => {
    const text = '/caf%C3%A9/:title/*\n  Link: <https://a.example/:title/:splat>; rel=:other';
    expect(match(text, '/café/a\r\nb: >;é/c/d')).toEqual({
      Link: '<https://a.example/a%0D%0Ab:%20%3E%3B%C3%A9/c/d>; rel=:other',
    });
    expect(match('/movies/:title\n  A: 1', '/movies/a/b')).toEqual({});
  });

  test.each([
    ['  Basic-Auth: ann:secret', 'Basic-Auth only works on Netlify'],
    ['  basic-auth : ann:secret', 'Basic-Auth only works on Netlify'],
    ['  Content-Length: 5', 'Content-Length cannot be changed'],
    ['  ! Transfer-Encoding', 'Transfer-Encoding cannot be changed'],
    ['  Content-Range: secret', 'Content-Range cannot be changed'],
    ['  X-Frame-Options secret', 'expected a path'],
    ['  X Frame: secret', 'expected a header'],
    ['  X-Frame-Options:', 'has no value'],
    ['  X-Name: “secret”', 'ASCII'],
    ['assets/*\n  B: 2', 'expected a path'],
    ['/a/*/b/*\n  B: 2', 'only one *'],
    ['/a/:id/:id\n  B: 2', 'only once'],
    ['/* X-Frame-Options: secret', 'a header on its line'],
    ['http://shop.example/*\n  B: 2', 'https://'],
    ['https://shop.example:8443/*\n  B: 2', 'port'],
  ])('skip %j, and name its line but not its value', (line, problem) => {
    const text = `/*\n  A: 1\n${line}\n/*\n  C: 3`;
    const { problems } = parseHeaderRules(text);
    expect(problems).toEqual([expect.stringMatching(new RegExp(`^line 3: .*${RegExp.escape(problem)}`))]);
    expect(problems.join()).not.toContain('secret');
    expect(match(text, '/a')).toEqual({ A: '1', C: '3' });
  });
});

describe('a _headers file', () => {
  let site: SiteFolder;
  beforeEach(() => {
    site = new SiteFolder().put({ 'public/index.html': 'home', 'public/about.html': '', 'public/assets/a.cjs': '' });
  });
  afterEach(() => site.close());

  const headers = (path: string, names: readonly string[], lines: readonly string[] = []) =>
    Promise.all(names.map((name) => site.header(path, name, lines)));

  test('gives a path its own type, encoding and caching, and is not served', async () => {
    const rules = [
      '\ufeff/*.wasm.gz',
      '\tContent-Type: application/wasm ',
      '\tContent-Encoding: gzip',
      '',
      '/assets/*',
      'cache-control: max-age=60',
      '! X-Frame-Options',
      '/about',
      '  X-Frame-Options: DENY',
    ];
    site.put({
      'public/_headers': rules.join('\r\n'),
      'public/a.wasm.gz': gzipSync(Buffer.alloc(9_000), { level: 0 }),
    });
    const siteHeaders = { 'X-Frame-Options': 'SAMEORIGIN', 'Cache-Control': 'max-age=1' };
    await site.serve({ published: ['/**'] }, { compress: true, siteHeaders });
    const body = ['content-type', 'content-encoding'];
    expect(await headers('/a.wasm.gz', body, ['Accept-Encoding: br'])).toEqual(['application/wasm', 'gzip']);
    const names = ['cache-control', 'x-frame-options'];
    expect(await headers('//%61ssets/a.cjs', [...names, 'content-type'])).toEqual([
      'max-age=60',
      undefined,
      'text/javascript; charset=utf-8',
    ]);
    for (const path of ['/about', '/about.html']) expect(await headers(path, names)).toEqual(['max-age=1', 'DENY']);
    expect(await headers('/', names)).toEqual(['max-age=1', 'SAMEORIGIN']);
    expect((await site.get('/_headers')).status).toBe(404);
  });

  test("gives neither a missing file's type nor its lifetime to the page that stands in for it", async () => {
    const rules =
      '/assets/*\n Cache-Control: max-age=60\n Content-Type: text/css\n A: 1\n/404\n Cache-Control: max-age=9';
    await site.put({ 'public/_headers': rules, 'public/404.html': '' }).serve({}, { spa: true });
    for (const lines of [[], ['Accept: text/html']])
      expect(await headers('/assets/gone.css', ['cache-control', 'content-type', 'a'], lines)).toEqual([
        'no-cache',
        'text/html; charset=utf-8',
        '1',
      ]);
  });

  test('follows the release at once, and an edit soon, with a new tag', async () => {
    site.put({ 'public/_headers': '/*\n A: old', 'next/_headers': '/help/\n A: new', 'next/index.html': '' });
    site.put({ current: { link: 'public' }, moved: { link: 'next' } });
    await site.serve({ folders: [{ prefix: '/help', folder: site.at('current') }] });
    expect(await site.header('/help/', 'a')).toBe('old');
    renameSync(site.at('moved'), site.at('current'));
    const [value, tag] = await headers('/help/', ['a', 'etag']);
    expect(value).toBe('new');
    site.put({ 'next/_headers': '/index.html\n A: edited\n Basic-Auth: a:b' });
    await vi.waitFor(async () => expect(await site.header('/help/', 'a')).toBe('edited'), { timeout: 10_000 });
    expect(await site.header('/help/', 'etag')).not.toBe(tag);
    expect(site.warnings).toEqual([expect.stringContaining('line 3: Basic-Auth')]);
  });

  test('changes neither the sandbox nor the type of an upload, and is ignored among uploads', async () => {
    site.put({
      'public/_headers': '/*\n ! Content-Security-Policy\n ! X-Content-Type-Options\n/*.png\n Content-Type: text/html',
      ...{ 'public/uploads/a.html': '', 'public/uploads/a.png': '', 'public/logo.svg': '' },
      ...{ 'data/_headers': '/*\n A: 1\nbad', 'data/a.html': '' },
    });
    const folders = [
      { prefix: '/files', folder: site.at('data') },
      { prefix: '', folder: site.at('public') },
    ];
    const plan = { folders, sandboxed: [site.at('data')], withheld: [] };
    await site.serve(plan);
    const policy = 'content-security-policy';
    expect(await headers('/uploads/a.html', [policy])).toEqual(['sandbox']);
    expect(await headers('/logo.svg', [policy])).toEqual(["script-src 'none'"]);
    expect(await headers('/uploads/a.png', ['content-type', 'x-content-type-options'])).toEqual([
      'image/png',
      'nosniff',
    ]);
    expect(await headers('/files/a.html', [policy, 'a'])).toEqual(['sandbox', undefined]);
    expect(findHeaderProblems(plan)).toEqual([]);
  });

  test.each([
    [Buffer.from('\ufeff/*\n A: 1', 'utf16le'), 'save the file as UTF-8'],
    ['#'.repeat(2 ** 20 + 1), 'larger than 1 MiB'],
    [{ link: 'index.html' }, 'not a symlink'],
    ['A: 1', 'line 1: a header needs a path'],
  ])('that cannot be read is reported with the cause (%#)', (content, cause) => {
    site.put({ 'public/_headers': content });
    const plan = { folders: [{ prefix: '', folder: site.at('public') }], sandboxed: [], withheld: [] };
    expect(findHeaderProblems(plan)).toEqual([expect.stringMatching(`/public/_headers: .*${cause}`)]);
  });
});
