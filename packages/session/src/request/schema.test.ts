import type { SessionId } from '@limpet/core';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { encode } from '../codec/codec.ts';
import type { AppHandler, HarnessClient } from '../middleware/http-harness.test-suite.ts';
import type { StoredSession } from '../store/stored-session.ts';
import type { SchemaOptions } from './hidden-attributes.ts';

// A schema declaration applies to the whole process, so each test reloads the modules.
beforeEach(() => {
  vi.resetModules();
  vi.useRealTimers();
});

/** The app of one test, with a session that has `n: 1`. */
async function startApp(options?: SchemaOptions) {
  const { count, serve } = await import('../middleware/http-harness.test-suite.ts');
  const { randomRequestId, standaloneEngine } = await import('../runtime/runtime.ts');
  const engine = standaloneEngine();
  const respond: AppHandler = (req, res) => {
    if (req.url === '/names') return res.end(Object.keys(req.session).join());
    if (req.url === '/read') return res.end(String(req.session['n']));
    if (req.url === '/destroy') return void req.session.destroy(() => res.end());
    if (req.url === '/renew') void req.session.renew();
    if (req.url === '/regenerate') void req.session.regenerate();
    return count(req, res);
  };
  const client = await serve(respond, options);
  await client.get();
  const open = async () => {
    const request = randomRequestId();
    const held = await engine.open(idOf(client), request);
    if (held === null) throw new Error('the session is lost');
    return { held, request, close: () => engine.close(held.id, request) };
  };
  return {
    client,
    /** Leaves the session as a version of the app with this schema does. */
    async changeAs(schema: number): Promise<void> {
      const { held, request, close } = await open();
      const set = new Map([['$schema', encode('$schema', schema)]]);
      const nothingElse = { destroy: false, carries: [], answer: null, keyed: null, bury: null };
      expect(await engine.commit(held, request, { change: { set, remove: [] }, ...nothingElse })).toEqual({
        kind: 'safe',
      });
      close();
    },
    async schema(): Promise<unknown> {
      const { decode } = await import('../codec/codec.ts');
      const { held, close } = await open();
      close();
      const stored = held.attributes.get('$schema');
      return stored === undefined ? null : decode(stored);
    },
  };
}

const idOf = ({ cookie }: HarnessClient): SessionId => cookie.split('=')[1] as SessionId;

describe('the schemas that an app reads', () => {
  const cases: readonly (readonly [SchemaOptions, readonly number[], readonly number[]])[] = [
    [{}, [1], [2, 3]],
    [{ reads: [2] }, [1, 2], [3]],
    [{ schema: 3 }, [1, 2, 3], [4]],
    [{ schema: 3, reads: [2, 4] }, [2, 3, 4], [1, 5]],
  ];
  test.each(cases)('an app with %j reads %j, and not %j', async (options, readable, others) => {
    const { client, changeAs } = await startApp(options);
    for (const schema of readable) {
      await changeAs(schema);
      expect(await client.get('/read')).toMatchObject({ status: 200, text: '1' });
    }
    for (const schema of others) {
      await changeAs(schema);
      expect(await client.get('/read')).toMatchObject({ status: 200, text: 'undefined', cookies: [] });
    }
    await changeAs(readable[0] as number);
    expect((await client.get('/read')).text).toBe('1');
  });
});

describe('the stored schema', () => {
  test('lets a session that the app cannot read expire, however often its user comes', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    const { client, changeAs } = await startApp();
    await changeAs(2);
    for (const minutes of [20, 20]) {
      vi.setSystemTime(Date.now() + minutes * 60_000);
      expect((await client.get('/read')).text).toBe('undefined');
    }
    await expect(changeAs(1)).rejects.toThrow('the session is lost');
  });

  test.each(['/', '/regenerate', '/destroy'])('ends a session that the app cannot read at %s', async (path) => {
    const { client, changeAs } = await startApp();
    await changeAs(2);
    const before = client.cookie;
    expect((await client.get(path)).status).toBe(200);
    expect(client.cookie).not.toBe(before);
    expect((await client.get('/read')).text).toBe(path === '/destroy' ? 'undefined' : '1');
    client.cookie = before;
    await expect(changeAs(1)).rejects.toThrow('the session is lost');
  });

  test('is absent until an app raises it', async () => {
    const { schema } = await startApp({ schema: 1, reads: [2] });
    expect(await schema()).toBe(null);
  });

  test('is raised by the first change, and not by a read', async () => {
    const { client, changeAs, schema } = await startApp({ schema: 3 });
    expect(await schema()).toBe(3);
    await changeAs(2);
    await client.get('/read');
    expect(await schema()).toBe(2);
    await client.get();
    expect(await schema()).toBe(3);
  });

  test('stays higher also under a new id, while a new session gets the app’s own', async () => {
    const { client, changeAs, schema } = await startApp({ schema: 2, reads: [3] });
    await changeAs(3);
    expect((await client.get()).text).toBe('2');
    expect(await schema()).toBe(3);
    const before = client.cookie;
    expect((await client.get('/renew')).text).toBe('3');
    expect(client.cookie).not.toBe(before);
    expect(await schema()).toBe(3);
    expect((await client.get('/regenerate')).text).toBe('1');
    expect(await schema()).toBe(2);
  });

  test('is hidden from the app, which cannot change it', async () => {
    const { client } = await startApp({ schema: 2 });
    expect((await client.get('/names')).text).toBe('n');
    const { serve } = await import('../middleware/http-harness.test-suite.ts');
    const other = await serve((req) => Object.assign(req.session, { $schema: 1 }));
    expect((await other.get()).text).toBe('LIMPET_RESERVED_NAME');
  });
});

describe('a session of an unreadable schema outside of session()', () => {
  test('is refused and left out of lists by the store for other middleware, which hides the number', async () => {
    const { client, changeAs, schema } = await startApp();
    const { ExplicitStore } = await import('../store/explicit-store.ts');
    const store = new ExplicitStore({ schema: 2, reads: [1] });
    const get = () =>
      new Promise<StoredSession | null | undefined>((resolve, reject) =>
        store.get(idOf(client), (error, found) => (error ? reject(error) : resolve(found))),
      );
    const length = () => new Promise((resolve) => store.length((error, count) => resolve(error ?? count)));
    const found = await get();
    expect(found).toEqual({ cookie: {}, n: 1 });
    await new Promise((resolve) => store.set(idOf(client), { cookie: {}, n: 5 }, resolve));
    expect([await schema(), await get(), await length()]).toEqual([2, { cookie: {}, n: 5 }, 1]);
    await changeAs(3);
    await expect(get()).rejects.toMatchObject({ code: 'LIMPET_SESSION_SCHEMA' });
    expect(await length()).toBe(0);
    await changeAs(1);
    expect(await get()).toEqual({ cookie: {}, n: 5 });
    await changeAs(3);
    await new Promise((resolve) => store.destroy(idOf(client), resolve));
    expect(await get()).toBeNull();
  });

  test('is refused by withSession()', async () => {
    const { client, changeAs } = await startApp();
    const { withSession } = await import('../middleware/with-session.ts');
    const request = { headers: { cookie: client.cookie } } as Parameters<typeof withSession>[0];
    const read = () => withSession(request, (session) => session['n' as never]);
    expect(await read()).toBe(1);
    await changeAs(2);
    await expect(read()).rejects.toMatchObject({ code: 'LIMPET_SESSION_SCHEMA' });
  });
});

describe('the option schema', () => {
  test('may be repeated with the same value, and refuses another or an invalid one', async () => {
    const { session } = await import('../middleware/middleware.ts');
    const { ExplicitStore } = await import('../store/explicit-store.ts');
    session({ schema: 3, reads: [1, 2] });
    session();
    new ExplicitStore({ schema: 3, reads: [1, 2] });
    expect(() => session({ schema: 3 })).toThrow('schema, reads');
    expect(() => new ExplicitStore({ schema: 4 })).toThrow('schema, reads');
    expect(() => session({ schema: 0, reads: [1.5] })).toThrow(/schema: wants .*reads: wants/);
    expect(() => new ExplicitStore({ shema: 3 } as SchemaOptions)).toThrow('did you mean schema?');
  });
});
