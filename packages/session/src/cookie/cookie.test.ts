import type { ServerResponse } from 'node:http';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type AppHandler, count, serve } from '../middleware/http-harness.test-suite.ts';

describe('the session cookie', () => {
  test('is sent once for a new session, with HttpOnly, SameSite=Lax and Path=/', async () => {
    const client = await serve(count);
    const first = await client.get();
    expect(first.cookies).toHaveLength(1);
    expect(first.cookies[0]).toMatch(/^JSESSIONID=[\w-]{40}; Path=\/; HttpOnly; SameSite=Lax$/);
    const second = await client.get();
    expect([second.text, second.cookies]).toEqual(['2', []]);
  });

  test('is Secure when the balancer has TLS', async () => {
    const client = await serve(count);
    expect((await client.get('/', { 'x-forwarded-proto': 'https' })).cookies[0]).toMatch(/; Secure/);
  });

  test('follows the options name, path, domain, maxAge, sameSite and secure', async () => {
    const cookie = { path: '/app', domain: 'limpet.test', maxAge: 90_000, sameSite: 'none', secure: true } as const;
    const client = await serve(count, { name: 'sid', cookie });
    const line = (await client.get()).cookies[0] ?? '';
    expect(line).toMatch(
      /^sid=[\w-]{40}; Max-Age=90; Domain=limpet.test; Path=\/app; Expires=.*; HttpOnly; Secure; SameSite=None$/,
    );
  });

  test('is sent with every response of a session with rolling', async () => {
    const client = await serve((req, res) => (req.url === '/' ? count(req, res) : res.end()), { rolling: true });
    expect((await client.get('/none')).cookies).toEqual([]);
    await client.get();
    expect((await client.get('/none')).cookies).toHaveLength(1);
  });

  test('is sent again when the app changes it', async () => {
    const client = await serve((req, res) => {
      if (req.url === '/remember') req.session.cookie.maxAge = 60_000;
      count(req, res);
    });
    await client.get();
    expect((await client.get('/remember')).cookies[0]).toContain('Max-Age=60;');
  });

  const lastDate = 'Expires=Fri, 31 Dec 9999 23:59:59 GMT';

  test.each([
    ['expires', new Date(8.64e15), lastDate],
    ['expires', new Date('+010000-01-01T00:00:00Z'), lastDate],
    ['expires', new Date(-8.64e15), 'Max-Age=0; Path=/; Expires=Mon, 01 Jan 1601 00:00:00 GMT'],
    ['maxAge', 1e15, lastDate],
    ['maxAge', Number.MAX_SAFE_INTEGER, lastDate],
    ['maxAge', Number.POSITIVE_INFINITY, lastDate],
  ])('gets the nearest date that a cookie can have if the app sets %s to %s', async (name, value, expected) => {
    const client = await serve((req, res) => {
      Reflect.set(req.session.cookie, name, value);
      count(req, res);
    });
    const { status, cookies } = await client.get();
    expect([status, cookies]).toEqual([200, [expect.stringContaining(expected)]]);
  });

  test.each([1e15, Number.MAX_SAFE_INTEGER, Number.MAX_VALUE])(
    'lasts twenty years or more, and so does the idle timeout of its session, with the option maxAge: %d',
    async (maxAge) => {
      const client = await serve(count, { cookie: { maxAge } });
      for (const expected of ['1', '2', '3']) {
        const { text, cookies } = await client.get();
        expect(text).toBe(expected);
        expect(Number(/Max-Age=(\d+)/.exec(cookies[0] ?? '')?.[1])).toBeGreaterThan(19.9 * 365 * 24 * 3_600);
      }
    },
  );

  test.each([8.64e15, -8.64e15, Number.NaN])('is sent if the app changes its date in place to %d', async (ms) => {
    const client = await serve((req, res) => {
      req.session.cookie.maxAge = 60_000;
      req.session.cookie.expires?.setTime(ms);
      count(req, res);
    });
    const { status, cookies } = await client.get();
    expect([status, cookies.length]).toEqual([200, 1]);
  });

  test('is sent with any value of any attribute, unless the assignment is refused', async () => {
    const names = ['path', 'httpOnly', 'secure', 'sameSite', 'domain', 'partitioned', 'priority', 'expires', 'maxAge'];
    const values = fc.oneof(fc.date(), fc.double(), fc.anything({ maxDepth: 1, withBigInt: true }));
    let change: [string, unknown] = ['path', '/'];
    const client = await serve((req, res) => {
      Reflect.set(req.session.cookie, ...change);
      count(req, res);
    });
    const isSentOrRefused = fc.asyncProperty(fc.tuple(fc.constantFrom(...names), values), async (drawn) => {
      change = drawn;
      const { text, cookies } = await client.get('/', { cookie: '' });
      if (text !== 'LIMPET_SESSION_OPTION') expect([text, cookies.length]).toEqual(['1', 1]);
    });
    await fc.assert(isSentOrRefused, { numRuns: 300 });
  });

  test('is not sent for a read or an empty session', async () => {
    const client = await serve((req, res) =>
      res.end(`${req.session['n']} ${Object.keys(req.session).length} ${req.sessionID.length}`),
    );
    const response = await client.get();
    expect([response.text, response.cookies]).toEqual(['undefined 0 40', []]);
  });

  test.each(['JSESSIONID=forged', `JSESSIONID=${'A'.repeat(40)}`, 'JSESSIONID=; JSESSIONID=%', 'JSESSIONID="x"'])(
    'is ignored when it is %s',
    async (cookie) => {
      const client = await serve(count);
      const response = await client.get('/', { cookie });
      expect([response.text, response.cookies.length]).toEqual(['1', 1]);
    },
  );

  test('counts when a forged one stands before it', async () => {
    const client = await serve(count);
    await client.get();
    expect((await client.get('/', { cookie: `JSESSIONID=forged; ${client.cookie}` })).text).toBe('2');
  });

  test('is sent again with its whole maxAge after each change, and not after a read', async () => {
    const client = await serve(
      (req, res) => {
        if (req.url === '/week') req.session.cookie.maxAge = 604_800_000;
        return req.url === '/read' ? res.end(String(req.session['n'])) : count(req, res);
      },
      { cookie: { maxAge: 60_000 } },
    );
    const lives = [];
    for (const path of ['/', '/', '/read', '/week', '/']) {
      const [cookie] = (await client.get(path)).cookies;
      lives.push(/Max-Age=(\d+)/.exec(cookie ?? '')?.[1] ?? null);
    }
    expect(lives).toEqual(['60', '60', null, '604800', '604800']);
  });

  test('gets another id after the session was unused for maxAge', async () => {
    const client = await serve(count, { cookie: { maxAge: 300 } });
    const [first] = (await client.get()).cookies;
    await new Promise((resolve) => setTimeout(resolve, 350));
    const second = await client.get('/', { cookie: first?.split(';')[0] ?? '' });
    expect(second.text).toBe('1');
    expect(second.cookies[0]?.split(';')[0]).not.toBe(first?.split(';')[0]);
  });

  test('counts when the genuine one before it is of an ended session', async () => {
    const client = await serve(async (req, res) => {
      if (req.url === '/out') await req.session.destroy();
      return req.url === '/out' ? res.end() : count(req, res);
    });
    const signIn = async () => (await client.get('/', { cookie: '' })).cookies[0]?.split(';')[0] ?? '';
    const [former, present] = [await signIn(), await signIn()];
    await client.get('/out', { cookie: former });
    expect((await client.get('/', { cookie: `${former}; ${present}` })).text).toBe('2');
  });

  test('is not sent when the app sets an unchanged value', async () => {
    const client = await serve((req, res) => {
      req.session.cookie.expires = null;
      return count(req, res);
    });
    expect((await client.get()).cookies).toHaveLength(1);
    expect((await client.get()).cookies).toEqual([]);
  });

  test('has a header that carries the id both ways, if one is configured', async () => {
    const client = await serve(count, { header: 'X-Session' });
    const id = (await client.get()).headers.get('x-session') ?? '';
    client.cookie = '';
    expect((await client.get('/', { 'x-session': id })).text).toBe('2');
  });

  test('reports the end of the session by an empty header to a client that uses the header', async () => {
    const client = await serve(
      async (req, res) => {
        if (req.url === '/end') await req.session.destroy();
        if (req.url === '/renew') await req.session.renew();
        if (req.url === '/') return count(req, res);
        return res.end();
      },
      { header: 'X-Session' },
    );
    const id = (await client.get()).headers.get('x-session') ?? '';
    client.cookie = '';
    const renewed = (await client.get('/renew', { 'x-session': id })).headers.get('x-session') ?? '';
    expect([renewed.length, renewed === id]).toEqual([40, false]);
    client.cookie = '';
    expect((await client.get('/end', { 'x-session': renewed })).headers.get('x-session')).toBe('');
    expect((await client.get('/', { 'x-session': renewed })).text).toBe('1');
  });

  test('is not repeated in the header to a browser, where a script could read it', async () => {
    const client = await serve(count, { header: 'X-Session', rolling: true });
    await client.get();
    const second = await client.get();
    expect([second.text, second.cookies.length, second.headers.get('x-session')]).toEqual(['2', 1, null]);
  });

  test.each([
    ['Sec-Fetch-Site', { 'sec-fetch-site': 'cross-site' }],
    ['the origin alone', { origin: 'https://elsewhere.test' }],
  ])('has no header for a page of another site, recognised by %s, without crossSite', async (_, by) => {
    const client = await serve(count, { header: 'X-Session' });
    const id = (await client.get()).headers.get('x-session') ?? '';
    client.cookie = '';
    const refused = await client.get('/', { 'x-session': id, ...by });
    expect([refused.text, refused.headers.get('x-session')]).toEqual(['1', null]);
    const open = await serve(count, { header: 'X-Session', crossSite: true });
    const first = await open.get('/', by);
    open.cookie = '';
    expect((await open.get('/', { 'x-session': first.headers.get('x-session') ?? '', ...by })).text).toBe('2');
  });

  test('accepts the header from a page of its own origin', async () => {
    const client = await serve(count, { header: 'X-Session' });
    const id = (await client.get()).headers.get('x-session') ?? '';
    client.cookie = '';
    expect((await client.get('/', { 'x-session': id, origin: client.base })).text).toBe('2');
  });

  test('has Partitioned and Priority when the options or the handler ask for them', async () => {
    const client = await serve(
      (req, res) => {
        expect(req.session.cookie.partitioned).toBe(true);
        if (req.url === '/plain') Object.assign(req.session.cookie, { partitioned: false, priority: undefined });
        count(req, res);
      },
      { cookie: { partitioned: true, secure: true, priority: 'high' } },
    );
    expect((await client.get()).cookies[0]).toMatch(/; Partitioned; Priority=High/);
    expect((await client.get('/plain')).cookies[0]).not.toMatch(/Partitioned|Priority/);
  });

  test("ends with req.session = null under unset: 'destroy', and stays under 'keep'", async () => {
    const drop: AppHandler = (req, res) => {
      if (req.url === '/') return count(req, res);
      if (req.url === '/late') res.write('x');
      Object.assign(req, { session: null });
      return res.end('dropped');
    };
    const keeping = await serve(drop);
    await keeping.get();
    expect((await keeping.get('/drop')).cookies).toEqual([]);
    expect((await keeping.get()).text).toBe('2');
    for (const path of ['/drop', '/late']) {
      const ending = await serve(drop, { unset: 'destroy' });
      await ending.get();
      const { cookie } = ending;
      const response = await ending.get(path);
      expect(response.cookies.map((line) => line.split(';')[0])).toEqual(path === '/drop' ? ['JSESSIONID='] : []);
      expect((await ending.get('/', { cookie })).text).toBe('1');
    }
  });

  const heads: readonly (readonly [string, (res: ServerResponse) => void, readonly string[]])[] = [
    ['setHeader', (res) => res.setHeader('Set-Cookie', ['a=1', 'b=2']), ['a=1', 'b=2']],
    ['writeHead with an object', (res) => res.writeHead(200, { 'set-cookie': 'a=1', 'X-A': 'y' }), ['a=1']],
    ['writeHead with a reason and an object', (res) => res.writeHead(200, 'Fine', { 'Set-Cookie': ['a=1'] }), ['a=1']],
    [
      'writeHead with a flat list',
      (res) => res.writeHead(200, ['Set-Cookie', 'a=1', 'Set-Cookie', 'b=2', 'X-A', 'y']),
      ['a=1', 'b=2'],
    ],
    [
      'writeHead with a list of pairs',
      (res) =>
        res.writeHead(200, [
          ['Set-Cookie', 'a=1'],
          ['X-A', 'y'],
        ] as never),
      ['a=1'],
    ],
    [
      'setHeader, then writeHead with a list without cookies',
      (res) => {
        res.setHeader('set-cookie', 'a=1');
        res.writeHead(200, ['X-A', 'y']);
      },
      ['a=1'],
    ],
    [
      'setHeader, then writeHead with an object without cookies',
      (res) => {
        res.setHeader('set-cookie', 'a=1');
        res.writeHead(200, { 'X-A': 'y' });
      },
      ['a=1'],
    ],
    ['flushHeaders', (res) => res.flushHeaders(), []],
    ['write', (res) => res.write('x'), []],
  ];
  test.each(heads)('leaves the cookies of the app alone with %s', async (_, writeHead, expected) => {
    const client = await serve((req, res) => {
      req.session['a'] = 1;
      writeHead(res);
      res.end();
    });
    const response = await client.get();
    expect([response.status, ...response.cookies.slice(0, -1)]).toEqual([200, ...expected]);
    expect(response.cookies.at(-1)).toMatch(/^JSESSIONID=/);
  });
});
