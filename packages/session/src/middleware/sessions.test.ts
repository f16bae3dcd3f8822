import { serialize } from 'node:v8';
import { type Encoded, labelPortable } from '@limpet/core';
import { expect, test } from 'vitest';
import { encode } from '../codec/codec.ts';
import { type AppHandler, serve } from './http-harness.test-suite.ts';
import { session } from './middleware.ts';
import { type IndexValue, matcherOf, sessions } from './sessions.ts';

const code = (error: unknown): unknown => (error as { code?: unknown }).code;

test('refuses destroyAll() without an index, and a second index in one app', async () => {
  expect(await sessions.destroyAll('a').catch(String)).toContain("session({ index: 'userId' })");
  session({ index: 'userId' });
  expect(() => session({ index: 'name' })).toThrow('is userId already');
  expect(await sessions.destroyAll({} as never).catch(code)).toBe('LIMPET_SESSION_OPTION');
});

test('ends the sessions of one user whatever type the id has, also one that a request runs on', async () => {
  const users: Record<string, IndexValue> = { '/text': '7', '/number': 7, '/big': 7n, '/other': '07' };
  const handler: AppHandler = async (req, res) => {
    const user = users[req.url ?? ''];
    if (user !== undefined) req.session['userId'] = user;
    if (req.url === '/leave') return res.end(String(await sessions.destroyAll('7')));
    return res.end(String(req.session['userId']));
  };
  const client = await serve(handler, { index: 'userId' });
  const cookies = new Map<string, string>();
  for (const path of ['/other', '/text', '/number', '/big', '/number']) {
    client.cookie = '';
    await client.get(path);
    cookies.set(path, client.cookie);
  }
  expect((await client.get('/leave')).text).toBe('4');
  const left = await Promise.all(
    [...cookies].map(async ([path, cookie]) => [path, (await client.get('/', { cookie })).text]),
  );
  expect(left).toEqual([
    ['/other', '07'],
    ['/text', 'undefined'],
    ['/number', 'undefined'],
    ['/big', 'undefined'],
  ]);
});

test.each([7, -1, 2 ** 40, 1.5, 2n ** 70n])('matches the id %s and its text with each other', (id) => {
  const [number, text] = [id, String(id)].map((value) => encode('userId', value)) as [Encoded, Encoded];
  expect([matcherOf(number)(text), matcherOf(text)(number), matcherOf(text)(encode('userId', 8))]).toEqual([
    true,
    true,
    false,
  ]);
});

test('matches a string that V8 holds with two bytes for each letter', () => {
  const name = 'somebody with a name too long for primitives.ts to see to '.repeat(2);
  // As earlier releases have stored it.
  const wide = labelPortable(serialize(`漢${name}`.slice(1))) as Uint8Array as Encoded;
  const narrow = encode('userId', name);
  expect(wide.length).toBeGreaterThan(narrow.length);
  for (const [own, value] of [
    [wide, narrow],
    [narrow, wide],
  ] as const)
    expect(matcherOf(value)(own)).toBe(true);
  expect(matcherOf(encode('userId', name))(encode('userId', `漢${name.slice(1)}`))).toBe(false);
});
