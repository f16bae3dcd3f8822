import { describe, expect, test } from 'vitest';
import { parseStore, Repository } from './store.ts';

const placeOf = (url: string): unknown => {
  const store = parseStore(url);
  return store instanceof Repository ? store.place : store;
};
const plain = {
  ...{ kind: 'redis', isTls: false, username: null, password: null },
  ...{ database: 0, isCluster: false, sentinel: null },
};

describe('the --store value', () => {
  test.each([
    ['redis://cache', { ...plain, hosts: [{ host: 'cache', port: 6379 }] }],
    ['rediss://[::1]:7000/3', { ...plain, isTls: true, database: 3, hosts: [{ host: '::1', port: 7000 }] }],
    [
      'redis://me:p%40ss:w/rd@h:1',
      { ...plain, username: 'me', password: 'p@ss:w/rd', hosts: [{ host: 'h', port: 1 }] },
    ],
    [
      'redis://a:1,b:2?cluster',
      {
        ...plain,
        isCluster: true,
        hosts: [
          { host: 'a', port: 1 },
          { host: 'b', port: 2 },
        ],
      },
    ],
    ['redis://a/2?sentinel=shop', { ...plain, database: 2, sentinel: 'shop', hosts: [{ host: 'a', port: 26_379 }] }],
    [
      'redis://a?sentinel=shop&sentinelPassword=p%40+=&sentinelUsername=me',
      {
        ...plain,
        sentinel: 'shop',
        sentinelLogin: { username: 'me', password: 'p@+=' },
        hosts: [{ host: 'a', port: 26_379 }],
      },
    ],
    [
      'redis://a?prefix=shop%3A&cluster',
      { ...plain, isCluster: true, prefix: 'shop:', hosts: [{ host: 'a', port: 6379 }] },
    ],
    ['memcached://a', { ...plain, kind: 'memcached', hosts: [{ host: 'a', port: 11_211 }] }],
  ])('accepts %s', (url, place) => {
    expect(placeOf(url)).toEqual(place);
  });

  test.each([
    'postgres://u:hush@h',
    'u:hush@h',
    'redis://u:hush@',
    'redis://u:hush@a,b',
    'redis://u:hush@a:99999',
    'redis://u:hush@a/x',
    'redis://u:hush@a?other=hush',
    'redis://u:hush@a/1?cluster',
    'redis://a?sentinel=shop&sentinelPassword=p@hush',
    'redis://a?sentinel=shop&sentinelUsername=hush',
    'redis://a?sentinelPassword=hush',
    'redis://u:hush@a?prefix={hush}',
    'redis://u:hush@a?prefix=',
    'redis://u:hush@a?cluster&sentinel=shop',
    'memcached://u:hush@a/1',
  ])('refuses %s without repeating the password', (url) => {
    const store = parseStore(url);
    expect(store).toHaveProperty('why');
    expect(JSON.stringify(store)).not.toContain('hush');
  });

  test('shows no secret as text, in a log or as JSON', () => {
    const store = parseStore('rediss://user:hush@a:1,b:2/?sentinel=shop&sentinelPassword=hush&prefix=a:');
    const shown = 'rediss://a:1,b:2?sentinel=shop&prefix=a:';
    expect([String(store), JSON.parse(JSON.stringify(store))]).toEqual([shown, shown]);
    expect(Object.entries(store)).toEqual([]);
  });
});
