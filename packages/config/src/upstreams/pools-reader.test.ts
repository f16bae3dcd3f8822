import { expect, test } from 'vitest';
import { resolveOptions } from '../options/resolve-options.ts';
import { findAppProblems, planPools } from './plan-pools.ts';

const resolve = (values: Record<string, unknown>, flags: Record<string, string> = {}, environment = {}) =>
  resolveOptions({
    flags: new Map(Object.entries(flags).map(([name, value]) => [name, [value]])),
    environment,
    file: { path: '/a/limpet.config.yaml', folder: '/a', values },
    folder: '/srv',
  });
const plan = (...given: Parameters<typeof resolve>) => {
  const { settings, problems } = resolve(...given);
  expect(problems).toEqual([]);
  return planPools(settings);
};

test('reads pools from a file, and lets each inherit what it does not set', () => {
  const pools = {
    shop: {
      hosts: ['Shop.example.org', '*.shop.example.org'],
      paths: ['/shop'],
      upstream: { n1: 'https://10.0.0.5', n2: { url: 'https://10.0.0.6:8443', weight: 3 } },
      stickiness: { kind: 'learn', header: 'X-Session' },
      healthCheck: { path: '/health', status: 200, every: '5s' },
      upstreamCa: 'ca.pem',
      failback: true,
    },
    blog: { upstream: { n1: 'http://blog' }, healthCheck: 'off', upstreamVerify: 'off' },
  };
  const [shop, blog, ...others] = plan({ pools, healthCheck: '/up', slowStart: '30s' });
  expect(others).toEqual([]);
  expect(shop).toEqual({
    name: 'shop',
    hosts: ['shop.example.org', '*.shop.example.org'],
    paths: ['/shop'],
    upstreams: [
      { name: 'n1', url: 'https://10.0.0.5:443', weight: 1, requestsMax: null },
      { name: 'n2', url: 'https://10.0.0.6:8443', weight: 3, requestsMax: null },
    ],
    stickiness: [{ kind: 'learn', cookie: null, header: 'x-session', idleMs: 3_600_000 }],
    failback: true,
    check: { path: '/health', status: '200', body: null, everyMs: 5000, timeoutMs: 2000, fall: 3, rise: 2 },
    slowStartMs: 30_000,
    timeoutMs: 60_000,
    caFile: '/a/ca.pem',
    isVerified: true,
  });
  expect(blog).toMatchObject({ name: 'blog', hosts: [], check: null, slowStartMs: 30_000, isVerified: false });
  expect(blog?.stickiness).toMatchObject([{ kind: 'insert' }]);
});

test('reads pools as JSON from the environment, and gives other requests to the plain upstreams', () => {
  const pools = JSON.stringify({ shop: { paths: ['/shop'], upstream: { n1: 'http://a' } } });
  expect(plan({}, { '--upstream': 'n1=http://b' }, { LIMPET_POOLS: pools }).map(({ name }) => name)).toEqual([
    'shop',
    'default',
  ]);
});

test('reads stickiness methods in order of preference, as lines or as objects', () => {
  const read = (stickiness: unknown) => plan({ upstream: ['n1=http://a'], stickiness })[0]?.stickiness;
  const route = { kind: 'route', cookie: 'JSESSIONID', parameter: 'jsessionid', separator: '.' };
  const insert = { kind: 'insert', cookie: 'limpet-upstream', lifeMs: null, isSliding: false, sameSite: 'lax' };
  expect(read('route,insert')).toEqual([route, insert]);
  expect(read(['route;parameter=;separator=!', { kind: 'insert', life: '1h', sliding: true }])).toEqual([
    { ...route, parameter: null, separator: '!' },
    { ...insert, lifeMs: 3_600_000, isSliding: true },
  ]);
  expect(read('hash;of=header;name=X-User,hash;of=path')).toEqual([
    { kind: 'hash', of: 'header', name: 'x-user' },
    { kind: 'hash', of: 'path', name: '' },
  ]);
  expect(read('insert;domain=.example.org')).toEqual([{ ...insert, domain: '.example.org' }]);
  for (const domain of ['example.org:80', '*.example.org', 'https://example.org', 'a..org', 'a.org\n', '-a.org'])
    expect(resolve({ stickiness: { kind: 'insert', domain } }).problems).toEqual([
      expect.stringContaining('a domain such as example.org'),
    ]);
  expect(read('ip;bits4=24')).toEqual([{ kind: 'ip', idleMs: 10_800_000, bits4: 24, bits6: 64 }]);
  expect(read('ip;idle=0')).toMatchObject([{ idleMs: null }]);
  expect([read('none'), read([])]).toEqual([[], []]);
});

test("takes the cookie from a pool's preset, and prefers explicit settings to it", () => {
  const cookies = (preset: string) =>
    plan({ pools: { a: { preset, upstream: ['n1=http://a'] } } })[0]?.stickiness.map((one) =>
      'cookie' in one ? `${one.kind} ${one.cookie}` : one.kind,
    );
  expect(['tomcat', 'jetty', 'django', 'php', 'aspnet', 'express'].map(cookies)).toEqual([
    ['route JSESSIONID', 'learn JSESSIONID', 'insert limpet-upstream'],
    ['route JSESSIONID', 'learn JSESSIONID', 'insert limpet-upstream'],
    ['learn sessionid', 'insert limpet-upstream'],
    ['learn PHPSESSID', 'insert limpet-upstream'],
    ['learn ASP.NET_SessionId', 'learn .AspNetCore.Session', 'insert limpet-upstream'],
    ['learn connect.sid', 'insert limpet-upstream'],
  ]);
  const both = { preset: 'tomcat', stickiness: 'ip', upstream: ['n1=http://a'] };
  expect(plan({ pools: { a: both } })[0]?.stickiness).toMatchObject([{ kind: 'ip' }]);
  expect(plan({ upstream: ['n1=http://a'] }, { '--preset': 'php' })[0]?.stickiness).toMatchObject([
    { kind: 'learn' },
    { kind: 'insert' },
  ]);
});

test('reports every mistake in pools with its path and a remedy', () => {
  const { problems } = resolve({
    pools: {
      shop: {
        upstreams: {},
        upstream: { n1: { url: 'http://a', wait: 1 } },
        paths: ['shop'],
        preset: 'tomcats',
        healthCheck: 'health',
        stickiness: ['lern', 'insert;sliding', { learn: 1 }, 'learn', 'hash;of=cookie', { kind: 'ip', bits4: 33 }],
      },
      'a b': {},
      blog: 'http://a',
      empty: {},
    },
  });
  const file = 'in /a/limpet.config.yaml';
  expect(problems).toEqual([
    `"pools.shop.upstreams" ${file} is not a known key: did you mean upstream?`,
    `"pools.shop.paths" ${file} is ["shop"]: expected paths such as /shop, without a query`,
    `"pools.shop.preset" ${file} is tomcats: expected tomcat or jetty or django or php or aspnet or express`,
    `"pools.shop.upstream.n1.wait" ${file} is not a known key: url, weight, backup, requests, version`,
    `"pools.shop.stickiness" ${file} has lern: did you mean learn?`,
    `"pools.shop.stickiness" ${file} has insert;sliding: sliding needs a value: sliding=…`,
    `"pools.shop.stickiness" ${file} has {"learn":1}: it needs a "kind", as in { kind: learn, cookie: PHPSESSID }; one of route, learn, insert, hash, ip`,
    `"pools.shop.stickiness.learn" ${file}: learn needs the name of a cookie or a header, as in "learn;cookie=PHPSESSID"`,
    `"pools.shop.stickiness.hash" ${file}: hash needs the name of the cookie, as in "hash;of=cookie;name=user"`,
    `"pools.shop.stickiness.ip.bits4" ${file} is 33: expected a whole number from 8 to 32`,
    `"pools.shop.healthCheck.path" ${file} is health: expected a path such as /health, with an optional query`,
    `"pools.a b" ${file} is not a valid pool name: use letters, digits, _ and -`,
    `"pools.blog" ${file} is http://a: expected an object`,
    expect.stringMatching(
      /^"pools\.empty\.upstream" in \/a\/limpet\.config\.yaml is missing: expected an upstream such as/,
    ),
  ]);
  expect(resolve({}, { '--pools': '{' }).problems).toEqual([
    expect.stringMatching(/^--pools is \{: expected pools by name, such/),
  ]);
});

test('refuses two pools for the same host and path', () => {
  const upstream = { n1: 'http://a' };
  const { problems } = resolve({ pools: { a: { upstream, paths: ['/x/'] }, b: { upstream, paths: ['/y', '/x'] } } });
  expect(problems).toEqual(['pools a and b both have any host with /x: nothing would reach b']);
  expect(resolve({ upstream, pools: { default: { upstream, paths: ['/x'] } } }).problems).toEqual([
    'pools has a pool called default, which is also the name of the pool that upstream creates: move upstream into pools, under another name',
  ]);
});

test('gives the app the requests that no pool takes, and refuses pools that take all', () => {
  const upstream = { n1: 'http://a' };
  const problemsFor = (values: Record<string, unknown>) => findAppProblems(resolve(values).settings);
  expect(problemsFor({ pools: { old: { upstream, paths: ['/old'] }, b: { upstream, hosts: ['b'] } } })).toEqual([]);
  expect(problemsFor({})).toEqual([]);
  for (const values of [{ upstream }, { pools: { default: { upstream, paths: ['/x', '/'] } } }]) {
    expect(problemsFor(values)).toEqual([
      expect.stringMatching(
        /^pool default takes every request, so nothing would reach the app: start one or the other/,
      ),
    ]);
  }
});

test('lets a pool inherit host, path, headers, timeout, backup and sockets unless it has its own', () => {
  const shop = {
    paths: '/shop',
    upstream: ['a=unix:run/a.sock', 'b=http://b;backup'],
    upstreamPath: '/',
    upstreamTimeout: 0,
    upstreamHost: 'preserve',
    proxyRedirect: false,
    responseHeader: [{ Server: null }, 'X-A: 1'],
    healthCheck: '/up;host=shop.example;header=X-Key: k',
  };
  const all = { '--upstream': 'c=http://c', '--upstream-host': 'inner', '--health-check': '/;port=9000' };
  const [own, inherited] = plan({ pools: { shop }, requestHeader: { 'X-N': 1 } }, all);
  expect(own).toMatchObject({
    upstreams: [{ url: 'unix:/a/run/a.sock' }, { isBackup: true }],
    upstreamPath: '',
    timeoutMs: 0,
    keepsRedirects: true,
    requestHeaders: { 'X-N': '1' },
    responseHeaders: { Server: '', 'X-A': '1' },
    check: { host: 'shop.example', headers: { 'X-Key': 'k' } },
  });
  expect(own).not.toHaveProperty('upstreamHost');
  expect(inherited).toMatchObject({ upstreamHost: 'inner', timeoutMs: 60_000, check: { host: 'inner', port: 9000 } });
});

test('keeps commas and semicolons in the values of a repeated header flag', () => {
  const flags = new Map([['--response-header', ['Cache-Control: private, no-store', 'X-A: 1; b,c:d']]]);
  const { settings } = resolveOptions({ flags, environment: {}, file: null, folder: '/' });
  expect(settings.responseHeader).toEqual({ 'Cache-Control': 'private, no-store', 'X-A': '1; b,c:d' });
});

test.each([
  [{ requestHeader: { 'X-A': 'secret\r\nX-B: 1' } }, 'must be one line'],
  [{ requestHeader: 'Bearer secret' }, 'has no valid name'],
  [{ requestHeader: 'Host: a' }, 'upstreamHost'],
  [{ responseHeader: 'Content-Length: 1' }, 'cannot be changed'],
  [{ responseHeader: ['A: 1', 'a: 2'] }, 'twice'],
  [{ upstream: `a=unix:/${'x'.repeat(110)}` }, 'at most 103 bytes'],
  [{ upstream: 'a=unix:/a', healthCheck: '/;port=1' }, 'Unix socket'],
  [{ upstreamCiphers: 'nonsense' }, 'an OpenSSL cipher list'],
])('refuses the pools %j with the reason', (values, reason) => {
  const { problems } = resolve(values);
  expect(problems).toEqual([expect.stringContaining(reason)]);
  expect(problems.join()).not.toContain('secret');
});
