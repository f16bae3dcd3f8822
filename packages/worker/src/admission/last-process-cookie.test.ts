import type { IncomingMessage } from 'node:http';
import type { SessionId } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { LastProcessCookie, settlingMs } from './last-process-cookie.ts';

type Context = Parameters<LastProcessCookie['meet']>[1];

const id = 'a-session' as SessionId;

/**
 * A client with a cookie jar, and processes that serve it. Each result shows whether the session was revalidated, and the Set-Cookie line.
 */
const openClient = () => {
  let now = 1_700_000_000_000;
  let cookie: string | undefined;
  const openProcess = (): ((session: SessionId | null) => { isDoubted: boolean; line: string }) => {
    const doubted: SessionId[] = [];
    const engine = { doubt: (session: SessionId) => void doubted.push(session) };
    const last = new LastProcessCookie({
      engine,
      cookieName: 'sid',
      isRedisUrl: true,
      now: () => now,
    });
    return (session) => {
      const held = { deleted: false, mark: { version: 1 } };
      const context = { session, participant: { held: () => held } } as unknown as Context;
      const headers = { 'x-forwarded-proto': 'https', ...(cookie !== undefined && { cookie }) };
      const line = last.meet({ headers } as unknown as IncomingMessage, context)();
      cookie = /^set-cookie: ([^;]*)/.exec(line)?.[1] ?? cookie;
      return { isDoubted: doubted.splice(0).length > 0, line };
    };
  };
  return {
    openProcess,
    pass: (ms: number) => {
      now += ms;
    },
    forget: () => {
      cookie = undefined;
    },
  };
};

describe('the cookie that names the last process', () => {
  test('is sent once while a session stays, and the cache is trusted', () => {
    const here = openClient().openProcess();
    expect(here(null).line).toMatch(/^set-cookie: sid-last=[\w-]{8}\.0; Path=\/; HttpOnly; Secure; SameSite=Lax\r\n$/);
    for (let time = 0; time < 3; time += 1) expect(here(id)).toEqual({ isDoubted: false, line: '' });
  });

  test('has the cache checked after each switch, until earlier responses can no longer arrive', () => {
    const client = openClient();
    const [a, b] = [client.openProcess(), client.openProcess()];
    a(null);
    expect(b(id)).toEqual({ isDoubted: true, line: expect.stringContaining('sid-last=') });
    expect(a(id)).toEqual({ isDoubted: true, line: expect.stringContaining('sid-last=') });
    expect(a(id)).toEqual({ isDoubted: true, line: '' });
    client.pass(settlingMs + 1_000);
    expect(a(id)).toEqual({ isDoubted: false, line: '' });
  });

  test('says that a client comes from another process, also from one that has found no session', () => {
    const doubts: unknown[] = [];
    const engine = { doubt: (_: SessionId, wasElsewhere?: boolean) => void doubts.push(wasElsewhere) };
    const context = { session: id, participant: { held: () => null } } as unknown as Context;
    const meet = (cookie?: string): string =>
      new LastProcessCookie({ engine, cookieName: 'sid', isRedisUrl: true }).meet(
        { headers: { cookie } } as IncomingMessage,
        context,
      )();
    meet(/^set-cookie: ([^;]*)/.exec(meet())?.[1]);
    expect(doubts).toEqual([false, true]);
  });

  test('has the cache checked for every request that lacks it', () => {
    const client = openClient();
    const here = client.openProcess();
    here(null);
    for (let time = 0; time < 3; time += 1) {
      client.forget();
      expect(here(id).isDoubted).toBe(true);
    }
  });
});

describe('with memcached or an own Redis client', () => {
  const living = { deleted: false, mark: { version: 1 } };
  const browser = { 'accept-language': 'en' };

  function meet(headers: object, held: object | null, statusCode = 200) {
    let wasElsewhere = false;
    const doubt = (_: SessionId, isFromElsewhere = false): void => {
      wasElsewhere = isFromElsewhere;
    };
    const last = new LastProcessCookie({
      engine: { doubt },
      cookieName: 'sid',
      isRedisUrl: false,
    });
    const context = { session: id, participant: { held: () => held }, response: { statusCode } } as unknown as Context;
    const getsCookie = last.meet({ headers } as IncomingMessage, context)() !== '';
    return { getsCookie, wasElsewhere };
  }

  test('a program gets the cookie once its session has ended, and not for a failure of the store', () => {
    const calls = [meet({}, living), meet({}, null, 503), meet({}, { ...living, deleted: true }), meet({}, null, 401)];
    expect(calls.map(({ getsCookie }) => getsCookie)).toEqual([false, false, true, true]);
  });

  test('a program that sends the cookie beside its session gets the next one', () => {
    expect(meet({ cookie: 'sid-last=other.0' }, living)).toEqual({ getsCookie: true, wasElsewhere: true });
  });

  test('a browser without the cookie gets it, and a program does not', () => {
    expect(meet({ 'accept-language': '*' }, living)).toEqual({ getsCookie: false, wasElsewhere: false });
    expect(meet(browser, living)).toEqual({ getsCookie: true, wasElsewhere: false });
  });
});
