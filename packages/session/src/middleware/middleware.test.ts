import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { LimpetError, release } from '@limpet/core';
import express from 'express';
import { describe, expect, test } from 'vitest';
import { contract, runtimeSymbol, version } from '../runtime/runtime.ts';
import { type AppHandler, count, listen, serve } from './http-harness.test-suite.ts';
import { session } from './middleware.ts';

describe('session() on node:http without a cluster', () => {
  const app: AppHandler = async (req, res) => {
    const { session } = req;
    switch (req.url) {
      case '/push':
        session['list'] ??= [];
        (session['list'] as number[]).push(1);
        return res.end(JSON.stringify(session));
      case '/regenerate':
        return session.regenerate(() => {
          req.session['user'] = 'user one';
          req.session.save(() => res.end(JSON.stringify(req.session)));
        });
      case '/renew':
        await session.renew();
        return res.end(JSON.stringify(session));
      case '/destroy':
        await session.destroy();
        return res.end(String(req.session));
      case '/reload':
        session['list'] = [];
        return session.reload(() => res.end(JSON.stringify(session.touch())));
      case '/late':
        res.write('x');
        (session['list'] as number[]).push(9);
        return res.end();
      case '/bad':
        (session['list'] as unknown[]).push(() => 1);
        return res.end('done');
      default:
        return res.end(JSON.stringify(session));
    }
  };

  test('creates, reads, changes, reloads, renews, regenerates and destroys a session', async () => {
    const client = await serve(app);
    expect((await client.get('/push')).text).toBe('{"list":[1]}');
    expect((await client.get('/push')).text).toBe('{"list":[1,1]}');
    expect((await client.get('/reload')).text).toBe('{"list":[1,1]}');
    expect((await client.get('/late')).text).toBe('x');
    expect((await client.get('/')).text).toBe('{"list":[1,1,9]}');
    const before = client.cookie;
    expect((await client.get('/renew')).text).toBe('{"list":[1,1,9]}');
    expect(client.cookie).not.toBe(before);
    expect((await client.get('/', { cookie: before })).text).toBe('{}');
    const renewed = client.cookie;
    expect((await client.get('/regenerate')).text).toBe('{"user":"user one"}');
    expect((await client.get('/', { cookie: renewed })).text).toBe('{}');
    expect((await client.get('/')).text).toBe('{"user":"user one"}');
    const destroyed = await client.get('/destroy');
    expect([destroyed.text, client.cookie]).toEqual(['undefined', '']);
    expect(destroyed.cookies[0]).toMatch(/^JSESSIONID=; Max-Age=0; Path=\//);
  });

  test('throws for a value that became uncopyable while the app can still respond', async () => {
    const client = await serve((req, res) => {
      if (req.url !== '/bad') return void app(req, res);
      (req.session['list'] as unknown[]).push(() => 1);
      return res.end('done');
    });
    await client.get('/push');
    expect(await client.get('/bad')).toMatchObject({ status: 500, text: 'LIMPET_NOT_COPYABLE' });
    expect((await client.get('/')).text).toBe('{"list":[1]}');
  });

  test('responds with 409 to an older request that finishes after a logout', async () => {
    let release = (): void => {};
    let started = (): void => {};
    const hasStarted = new Promise<void>((resolve) => {
      started = resolve;
    });
    const client = await serve((req, res) => {
      if (req.url !== '/slow') return void app(req, res);
      req.session['list'] = ['slow'];
      release = () => res.end('done');
      return started();
    });
    await client.get('/push');
    const old = client.cookie;
    const slow = client.get('/slow', { cookie: old });
    await hasStarted;
    await client.get('/destroy');
    release();
    const response = await slow;
    expect([response.status, response.headers.get('limpet-outcome'), response.cookies]).toEqual([409, 'gone', []]);
    expect((await client.get('/', { cookie: old })).text).toBe('{}');
  });

  test('counts exactly 100 parallel additions', async () => {
    const client = await serve(count);
    await client.get();
    await Promise.all(Array.from({ length: 100 }, () => client.get()));
    expect((await client.get()).text).toBe('102');
  });

  test('commits what the handler changes after its client has left', async () => {
    let finish = (): void => {};
    let begun = (): void => {};
    const hasBegun = new Promise<void>((resolve) => {
      begun = resolve;
    });
    const client = await serve((req, res) => {
      if (req.url !== '/slow') return void count(req, res);
      res.once('close', () => {
        setImmediate(() => {
          req.session['n'] = 50;
          res.end('nobody reads this');
          finish();
        });
      });
      return begun();
    });
    await client.get();
    const isDone = new Promise<void>((resolve) => {
      finish = resolve;
    });
    const abort = new AbortController();
    const slow = client.get('/slow', {}, abort.signal).catch(() => {});
    await hasBegun;
    abort.abort();
    await Promise.all([slow, isDone]);
    expect((await client.get()).text).toBe('51');
  });

  test('works as once when it is mounted twice', async () => {
    const again = session();
    const client = await serve((req, res) => again(req, res, () => count(req, res)));
    expect((await client.get()).cookies).toHaveLength(1);
    expect((await client.get()).text).toBe('2');
  });

  test('calls next synchronously', () => {
    let isCalled = false;
    const req = { headers: {}, socket: {} } as IncomingMessage;
    const res = { writeHead() {}, end() {}, once() {} } as unknown as ServerResponse;
    session()(req, res, () => {
      isCalled = true;
    });
    expect(isCalled).toBe(true);
  });
});

describe('session() in Express', () => {
  test('commits the changes with json, a redirect, a 500, a thrown error and a rejected promise', async () => {
    const app = express();
    app.use(session());
    const put = (req: express.Request, n: number) => Object.assign(req.session, { n });
    app.get('/json', (req, res) => void res.json({ n: put(req, 1) }));
    app.get('/redirect', (req, res) => {
      put(req, 2);
      res.redirect('/');
    });
    app.get('/500', (req, res) => {
      put(req, 3);
      res.status(500).end('sorry');
    });
    app.get('/throw', (req) => {
      put(req, 4);
      throw new Error('on purpose');
    });
    app.get('/reject', async (req) => {
      put(req, 5);
      await Promise.reject(new Error('on purpose'));
    });
    app.get('/n', (req, res) => void res.json(req.session));
    app.use(((_error, _req, res, _next) => void res.status(500).end('sorry')) as express.ErrorRequestHandler);
    const client = await listen(createServer(app));
    const after = async (path: string) => [(await client.get(path)).status, (await client.get('/n')).text];
    expect((await client.get('/json')).text).toBe('{"n":{"n":1}}');
    expect(await after('/redirect')).toEqual([302, '{"n":2}']);
    expect(await after('/500')).toEqual([500, '{"n":3}']);
    expect(await after('/throw')).toEqual([500, '{"n":4}']);
    expect(await after('/reject')).toEqual([500, '{"n":5}']);
    expect((await client.get('/json')).cookies).toEqual([]);
  });
});

describe('the options and the runtime of session()', () => {
  const problems = (options: object): string => {
    try {
      session(options);
    } catch (error) {
      if (error instanceof LimpetError) return error.message;
    }
    return 'accepted';
  };

  test('reports every problem at once, with a suggestion', () => {
    expect(problems({ nam: 'x', secret: 's', cookie: { maxage: 1, secure: 'yes' }, rolling: 1 })).toBe(
      "session(): nam: no such option, did you mean name?; secret: leave it out: the keys belong to the cluster (limpet start --secret-file); rolling: wants true or false; cookie.maxage: no such option, did you mean maxAge?; cookie.secure: wants true, false or 'auto'",
    );
    expect(problems({ cookie: { sameSite: 'none', secure: false } })).toContain('needs cookie.secure');
    expect(problems({ cookie: { partitioned: true, secure: false } })).toContain('needs cookie.secure');
    expect(problems({ name: 'sid', header: null, cookie: { maxAge: 5, secure: 'auto' } })).toBe('accepted');
  });

  test('refuses a cookie or header that the balancers do not look for, and names the remedy', () => {
    const holder = globalThis as { [runtimeSymbol]?: unknown };
    try {
      holder[runtimeSymbol] = {
        contract,
        version,
        noteSessions() {},
        path: '',
        cookieName: 'JSESSIONID',
        headerName: 'x-session-id',
      };
      expect(problems({ name: 'JSESSIONID', header: 'X-Session-Id' })).toBe('accepted');
      expect(problems({ name: 'sid', header: 'X-Sid' })).toBe(
        'session(): name: the balancers look for the cookie JSESSIONID: leave it out, or limpet start --cookie sid; header: the balancers look for x-session-id: limpet start --session-header X-Sid',
      );
    } finally {
      delete holder[runtimeSymbol];
    }
  });

  test('names both copies when the runtime has another version or contract', () => {
    const holder = globalThis as { [runtimeSymbol]?: unknown };
    try {
      holder[runtimeSymbol] = { contract, version: '9.9.9', path: '/other/limpet' };
      expect(problems({})).toContain(`9.9.9 (/other/limpet) and ${release.version};`);
      holder[runtimeSymbol] = { contract: 2, version, path: '/other/limpet' };
      expect(problems({})).toContain('/other/limpet');
    } finally {
      delete holder[runtimeSymbol];
    }
  });
});
