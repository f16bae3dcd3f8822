import type { IncomingMessage, ServerResponse } from 'node:http';
import type { LimpetError } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { Harness } from '../request/request-harness.test-suite.ts';
import { type AppHandler, count, serve } from './http-harness.test-suite.ts';
import { session } from './middleware.ts';

/** Behaviour of express-session that no other test covers (test/repository/express-session.md). */

describe('responses, as in express-session', () => {
  const endings: readonly (readonly [string, AppHandler, string])[] = [
    [
      'end is called twice',
      (_, res) => {
        res.end('once');
        res.end();
      },
      'once',
    ],
    ['end(null)', (_, res) => res.end(null), ''],
    ['nothing written', (_, res) => res.end(), ''],
    [
      'several pieces',
      (_, res) => {
        res.write('a');
        res.write('b');
        res.end('c');
      },
      'abc',
    ],
    [
      'a known length',
      (_, res) => {
        res.setHeader('content-length', 2);
        res.end('ab');
      },
      'ab',
    ],
  ];
  test.each(endings)('behaves with %s as without a session, and saves the session', async (_, respond, text) => {
    const client = await serve((req, res) => {
      if (req.url === '/n') return res.end(String(req.session['n']));
      req.session['n'] = 1;
      return respond(req, res);
    });
    expect(await client.get()).toMatchObject({ status: 200, text });
    expect((await client.get('/n')).text).toBe('1');
  });

  test('fails an end() with a body after the end, as without a session', async () => {
    const errors: unknown[] = [];
    const client = await serve((_, res) => {
      res.end();
      try {
        res.setHeader('content-length', 3);
      } catch (error) {
        errors.push((error as { code?: unknown }).code);
      }
    });
    await client.get();
    expect(errors).toEqual(['ERR_HTTP_HEADERS_SENT']);
  });

  test('works when the app replaces write and end, before or after session()', async () => {
    const shout = (res: ServerResponse): void => {
      const { write, end } = res;
      const loud = (piece: unknown): unknown => (typeof piece === 'string' ? piece.toUpperCase() : piece);
      res.write = ((piece: unknown) => Reflect.apply(write, res, [loud(piece)])) as typeof res.write;
      res.end = ((piece?: unknown) => Reflect.apply(end, res, [loud(piece)])) as typeof res.end;
    };
    const withSession = session();
    const client = await serve((req, res) => {
      shout(res);
      withSession(req, res, () => {
        req.session['n'] = 1;
        if (req.url === '/behind') shout(res);
        res.write('hello, ');
        res.end('world');
      });
    });
    expect(await client.get()).toMatchObject({ text: 'HELLO, WORLD', cookies: [expect.any(String)] });
    expect((await client.get('/behind')).text).toBe('HELLO, WORLD');
  });

  test('tolerates an empty url and a sessionID that the app assigns', () => {
    const req = { headers: {}, socket: {}, url: '' } as IncomingMessage & { session: object; sessionID: unknown };
    const res = { writeHead() {}, end() {}, once() {} } as unknown as ServerResponse;
    session()(req, res, () => {
      expect(req.session).toBeTypeOf('object');
      expect(() => Object.assign(req, { sessionID: () => {} })).toThrow(TypeError);
      expect(req.sessionID).toMatch(/^[\w-]{40}$/);
    });
    expect.assertions(3);
  });
});

describe('the session, as in express-session', () => {
  test('gets another id after the presented one has ended', async () => {
    const client = await serve(async (req, res) => {
      if (req.url === '/end') await req.session.destroy();
      return req.url === '/end' ? res.end() : count(req, res);
    });
    await client.get();
    const { cookie } = client;
    await client.get('/end');
    const response = await client.get('/', { cookie });
    expect([response.text, response.cookies.length]).toEqual(['1', 1]);
    expect(client.cookie).not.toBe(cookie);
  });

  test('is separate for each client', async () => {
    const one = await serve(count);
    await one.get();
    await one.get();
    const { cookie } = one;
    one.cookie = '';
    expect([(await one.get()).text, (await one.get('/', { cookie })).text]).toEqual(['1', '3']);
  });

  test('fails reload() once it has ended, without overflowing the stack when the callback repeats it', async () => {
    const harness = new Harness();
    const id = harness.make({ n: 1 });
    const [running, logout] = [harness.begin(id), harness.begin(id)];
    let left = 2_000;
    await new Promise<void>((resolve) => {
      const again = (): unknown => (--left === 0 ? resolve() : running.session.reload(again));
      again();
    });
    await logout.session.destroy();
    await expect(running.session.reload()).rejects.toMatchObject({ code: 'LIMPET_SESSION_GONE' });
  });

  test('drops only the unsaved changes at req.session = null', async () => {
    const client = await serve(async (req, res) => {
      const { session } = req;
      if (req.url === '/') return res.end(JSON.stringify(session));
      session['user'] = req.url;
      if (req.url === '/saved') await session.save();
      session['draft'] = { of: req.url };
      Object.assign(req, { session: null });
      return res.end();
    });
    expect((await client.get('/new')).cookies).toEqual([]);
    expect((await client.get()).text).toBe('{}');
    expect((await client.get('/saved')).cookies).toHaveLength(1);
    await client.get('/known');
    expect((await client.get()).text).toBe('{"user":"/saved"}');
  });

  test('is empty again after reload() when nothing was saved', async () => {
    const client = await serve((req, res) => {
      req.session['n'] = 1;
      req.session.reload((error?: unknown) => res.end(JSON.stringify([error ?? null, req.session])));
    });
    expect(await client.get()).toMatchObject({ text: '[null,{}]', cookies: [] });
  });

  test('is not saved again at the end after the app has called save()', async () => {
    const harness = new Harness();
    const running = harness.begin(harness.make({ n: 1 }));
    running.session['n'] = 2;
    await running.session.save();
    await running.session.reload();
    running.finish();
    expect(harness.commits.filter(({ input }) => input.change.set.size > 0)).toHaveLength(2);
  });
});

describe('the cookie, as in express-session', () => {
  const show: AppHandler = (req, res) => {
    const { cookie } = req.session;
    const { path, httpOnly, expires, maxAge, originalMaxAge } = cookie;
    res.end(JSON.stringify({ path, httpOnly, expires, maxAge, originalMaxAge }));
  };

  test('lasts until the browser closes, and is HttpOnly and for all paths by default', async () => {
    const seen = JSON.parse((await (await serve(show)).get()).text);
    expect(seen).toEqual({ path: '/', httpOnly: true, expires: null, maxAge: null, originalMaxAge: null });
  });

  test('has the originalMaxAge of the options in every request', async () => {
    const client = await serve(show, { cookie: { maxAge: 2_000 } });
    const seen = [await client.get(), await client.get()].map(({ text }) => JSON.parse(text).originalMaxAge);
    expect(seen).toEqual([2_000, 2_000]);
  });

  test.each([
    ['maxAge shorter', { maxAge: 5_000 }, /; Max-Age=5; .*; Expires=/],
    ['maxAge of 30 days', { maxAge: 2_592_000_000 }, /; Max-Age=2592000; /],
    ['expires as a date', { expires: new Date(Date.UTC(2200, 0, 1)) }, /; Expires=Wed, 01 Jan 2200 00:00:00 GMT/],
    ['expires null', { expires: null }, /^(?!.*(Expires|Max-Age))/],
    ['httpOnly false', { httpOnly: false }, /^(?!.*HttpOnly)/],
    ['maxAge null', { maxAge: null }, /^(?!.*(Expires|Max-Age))/],
  ])('is sent with the %s that the handler sets', async (_, changed, line) => {
    const client = await serve(
      (req, res) => {
        Object.assign(req.session.cookie, changed);
        count(req, res);
      },
      { cookie: { maxAge: 60_000 } },
    );
    expect((await client.get()).cookies[0]).toMatch(line);
  });

  test.each([
    ['expires', new Date(Number.NaN)],
    ['maxAge', Number.NaN],
    ['domain', 'limpet.test; x'],
    ['path', '/;x'],
  ])('refuses an invalid %s at the assignment, so that an error page can follow', async (name, value) => {
    const client = await serve((req, res) => {
      Object.assign(req.session.cookie, { [name]: value });
      count(req, res);
    });
    expect(await client.get()).toMatchObject({ status: 500, text: 'LIMPET_SESSION_OPTION', cookies: [] });
    if (name === 'domain') expect(() => session({ cookie: { domain: String(value) } })).toThrow('domain');
  });

  test('refuses a function, sameSite auto and a fixed date, and names the remedy', () => {
    const problem = (options: object): string => {
      try {
        session(options);
      } catch (error) {
        return (error as LimpetError).message;
      }
      return 'accepted';
    };
    expect(problem({ cookie: () => ({}) })).toContain('req.session.cookie takes what depends on the request');
    expect(problem({ cookie: { sameSite: 'auto' } })).toContain("wants 'lax', 'strict', 'none', true or false");
    expect(problem({ cookie: { expires: new Date() } })).toContain('use maxAge');
    expect(problem({ key: 'sid' })).toContain('use name');
    expect(problem({ unset: 'bogus' })).toContain("wants 'destroy' or 'keep'");
  });
});
