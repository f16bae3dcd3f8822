import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import expressSession, { type SessionData, type Store } from 'express-session';
import { limpet } from 'limpet/express-session';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { Client } from '../../support/client.ts';

/** What the apps of these tests keep. Their users declare it: packages/limpet/src/library/adapter-types.test.ts. */
interface Kept {
  count: number;
  since: Date;
  seen: Map<string, Set<number>>;
  bad: unknown;
  name: string;
}
type Own = expressSession.Session & { [Name in keyof Kept]?: Kept[Name] | undefined };
/** This program has the types of Limpet's own middleware too, and they are the first to say what `req.session` is. */
const own = (req: express.Request): Own => req.session as unknown as Own;
const addTo = (session: Own): number => {
  session.count = (session.count ?? 0) + 1;
  return session.count;
};

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) {
    server.close();
    server.closeAllConnections();
  }
});

async function serve(routes: (app: express.Express) => void, options: Partial<expressSession.SessionOptions> = {}) {
  const app = express();
  const { store, ...rest } = limpet();
  app.use(expressSession({ store, ...rest, secret: 'a secret', ...options }));
  routes(app);
  app.use(((error, _req, res, _next) => {
    res.status(500).send(`${(error as { code?: string }).code}: ${(error as Error).message}`);
  }) satisfies express.ErrorRequestHandler);
  const server = createServer(app).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  return { store, client: new Client(`http://127.0.0.1:${port}`) };
}

describe('an app with the store for express-session', () => {
  test('gets its types back, and changes in place that JSON does not show', async () => {
    const { client } = await serve((app) => {
      app.get('/', (req, res) => {
        const session = own(req);
        session.since ??= new Date(5);
        session.seen ??= new Map([['a', new Set<number>()]]);
        const seen = session.seen.get('a') ?? new Set();
        seen.add(seen.size);
        res.json([session.since instanceof Date, [...seen]]);
      });
    });
    expect((await client.get('/')).json()).toEqual([true, [0]]);
    expect(client.cookies.get('JSESSIONID')).toMatch(/^s%3A[\w-]{40}\.[\w%]{43,}$/);
    expect((await client.get('/')).json()).toEqual([true, [0, 1]]);
    expect((await client.get('/')).json()).toEqual([true, [0, 1, 2]]);
    client.close();
  });

  test('gets a new id at sign-in and sign-out, and the old one ends', async () => {
    const { client } = await serve((app) => {
      app.post('/login', (req, res, next) => {
        own(req).regenerate((error) => {
          if (error) return next(error);
          own(req).name = 'user';
          own(req).save((failure) => (failure ? next(failure) : res.send(req.sessionID)));
        });
      });
      app.post('/logout', (req, res) => {
        own(req).destroy((error) => void res.send(String(error)));
      });
      app.get('/', (req, res) => void res.json({ name: own(req).name ?? null, count: own(req).count ?? null }));
      app.post('/count', (req, res) => void res.json(addTo(own(req))));
    });
    await client.post('/count');
    const before = client.cookieHeader;
    const id = (await client.post('/login')).body;
    expect(client.cookieHeader).toContain(id);
    expect(client.cookieHeader).not.toBe(before);
    expect((await client.get('/')).json()).toEqual({ name: 'user', count: null });
    const asWas = { name: null, count: null };
    expect((await new Client(client.url).get('/', { headers: { cookie: before } })).json()).toEqual(asWas);
    expect((await client.post('/logout')).body).toBe('null');
    expect((await client.get('/')).json()).toEqual(asWas);
    client.close();
  });

  test('keeps the changes of overlapping requests to different attributes', async () => {
    const { client } = await serve((app) => {
      app.post('/count', async (req, res) => {
        await sleep(100);
        addTo(own(req));
        res.end();
      });
      app.post('/name', (req, res) => {
        own(req).name = 'user';
        res.end();
      });
      app.get('/', (req, res) => void res.json([own(req).count, own(req).name]));
    });
    await client.post('/count');
    await Promise.all([client.post('/count'), client.post('/name')]);
    expect((await client.get('/')).json()).toEqual([2, 'user']);
    client.close();
  });

  test('loses unsaved changes at a reload', async () => {
    const { client } = await serve((app) => {
      app.post('/', (req, res) => {
        own(req).count ??= 1;
        own(req).save(() => {
          own(req).count = 100;
          own(req).reload(() => void res.json(own(req).count));
        });
      });
    });
    expect((await client.post('/')).json()).toBe(1);
    expect((await client.post('/')).json()).toBe(1);
    client.close();
  });

  test('responds with 500 to a value without JSON, and keeps the session', async () => {
    const { client } = await serve((app) => {
      app.get('/bad', (req, res) => {
        own(req).bad = { deep: [1n] };
        res.send('never');
      });
      app.get('/', (req, res) => void res.json(addTo(own(req))));
    });
    await client.get('/');
    const response = await client.get('/bad');
    expect([response.status, response.body]).toEqual([500, '']);
    expect((await client.get('/')).json()).toBe(2);
    client.close();
  });

  test('is refused at the first request without genid, and told what to write', async () => {
    const { client } = await serve((app) => app.get('/', (_req, res) => void res.send('never')), {
      genid: () => 'abc',
    });
    const response = await client.get('/');
    expect([response.status, response.body]).toEqual([500, expect.stringContaining('LIMPET_FOREIGN_ID')]);
    expect(response.body).toContain('expressSession({ ...limpet(), secret })');
    client.close();
  });

  test('begins a new session for a cookie of its former store', async () => {
    const { client } = await serve((app) => app.get('/', (req, res) => void res.json(own(req).count ?? null)));
    const old = await serve((app) => app.get('/', (req, res) => void res.json(addTo(own(req)))), {
      store: new expressSession.MemoryStore(),
      genid: () => 'x'.repeat(32),
    });
    await old.client.get('/');
    const response = await client.get('/', { headers: { cookie: old.client.cookieHeader } });
    expect([response.status, response.json()]).toEqual([200, null]);
    client.close();
    old.client.close();
  });
});

/** Calls a method of the store and resolves with what it calls back. */
const ask = <Result>(call: (callback: (error: unknown, result?: Result) => void) => void): Promise<Result> =>
  new Promise((resolve, reject) => call((error, result) => (error ? reject(error) : resolve(result as Result))));

/** No session expires during `act`, however long a busy machine takes for it. */
async function withClocksStopped(act: () => Promise<unknown>): Promise<void> {
  const [wallMs, monotonicMs] = [Date.now(), performance.now()];
  const clocks = [
    vi.spyOn(Date, 'now').mockReturnValue(wallMs),
    vi.spyOn(performance, 'now').mockReturnValue(monotonicMs),
  ];
  await act().finally(() => {
    for (const clock of clocks) clock.mockRestore();
  });
}

describe('the store for express-session', () => {
  const { store, genid } = limpet();
  // As express-session does when it is given a store.
  expressSession({ store, genid, secret: 'a secret', resave: false, saveUninitialized: false });
  const newId = (): string => genid({} as never);
  const data = (ms: number | null, more: Partial<Kept> = {}): SessionData => ({
    cookie: { originalMaxAge: ms, expires: ms === null ? null : new Date(Date.now() + ms) } as SessionData['cookie'],
    ...more,
  });
  const get = (sid: string) => ask<SessionData | null>((done) => store.get(sid, done));
  const set = (sid: string, session: SessionData) => ask((done) => store.set(sid, session, done));
  const touch: NonNullable<Store['touch']> = (...args) => store.touch?.(...args);

  test('returns attributes and cookie, and replaces all at a second set', async () => {
    const sid = newId();
    await set(sid, data(60_000, { count: 1, since: new Date(7) }));
    expect(await get(sid)).toMatchObject({ count: 1, since: new Date(7), cookie: { originalMaxAge: 60_000 } });
    await set(sid, data(null, { name: 'user' }));
    expect(await get(sid)).toEqual({ name: 'user', cookie: { originalMaxAge: null, expires: null } });
  });

  test.each(['unknown', '', 'x'.repeat(40), newId()])(
    'returns null without an error for the missing session "%s"',
    async (sid) => {
      const heard = await new Promise((resolve) => store.get(sid, (...all) => resolve(all)));
      expect(heard).toEqual([null, null]);
    },
  );

  test('ends a session whose expiry is below a second', async () => {
    const sid = newId();
    await withClocksStopped(async () => {
      await set(sid, data(200, { count: 1 }));
      expect(await get(sid)).toMatchObject({ count: 1 });
    });
    await sleep(250);
    expect(await get(sid)).toBeNull();
  });

  test('moves only the expiry at a touch', async () => {
    const sid = newId();
    await withClocksStopped(async () => {
      await set(sid, data(300, { count: 1 }));
      await ask((done) => touch(sid, data(60_000, { count: 2 }), done as () => void));
    });
    await sleep(400);
    expect(await get(sid)).toMatchObject({ count: 1, cookie: { originalMaxAge: 60_000 } });
  });

  test('destroys a session for good, also against a late set or touch', async () => {
    const sid = newId();
    await set(sid, data(null, { count: 1 }));
    await ask((done) => store.destroy(sid, done));
    await ask((done) => store.destroy(sid, done));
    expect(await get(sid)).toBeNull();
    await expect(set(sid, data(null, { count: 2 }))).rejects.toMatchObject({ code: 'LIMPET_SESSION_GONE' });
    await expect(ask((done) => touch(sid, data(null), done as () => void))).rejects.toMatchObject({
      code: 'LIMPET_SESSION_GONE',
    });
    expect(await get(sid)).toBeNull();
  });

  test('lists, counts and clears the sessions of this process', async () => {
    await ask((done) => store.clear?.(done));
    const ids = [newId(), newId(), newId()];
    for (const [count, sid] of ids.entries()) await set(sid, data(null, { count }));
    const all = await ask<unknown>((done) => store.all?.(done));
    expect(all).toEqual(ids.map((id, count) => expect.objectContaining({ id, count })));
    expect(await ask((done) => store.length?.(done))).toBe(3);
    await ask((done) => store.clear?.(done));
    expect(await ask((done) => store.length?.(done))).toBe(0);
    expect(await get(ids[0] as string)).toBeNull();
  });

  test('loads a session with its methods, as a socket needs it', async () => {
    const sid = newId();
    await set(sid, data(null, { count: 1 }));
    const session = await ask<Own>((done) => store.load(sid, done as never));
    expect([session.id, session.count]).toEqual([sid, 1]);
    session.count = 2;
    await new Promise<void>((resolve) => session.save(resolve));
    expect(await get(sid)).toMatchObject({ count: 2 });
  });

  test('refuses an id that Limpet has not made', async () => {
    await expect(set('x'.repeat(32), data(null))).rejects.toMatchObject({ code: 'LIMPET_FOREIGN_ID' });
  });
});
