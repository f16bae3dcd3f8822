import { expect, test } from 'vitest';
import { choosePool } from './choose-pool.ts';

const pool = (name: string, hosts: readonly string[], paths: readonly string[] = []) => ({ name, hosts, paths });

test.each([
  ['a name before a pattern', 'shop.example.org', 'exact'],
  ['whatever the case, the port and the last dot', 'SHOP.Example.org.:8080', 'exact'],
  ['the longer pattern before the shorter', 'a.eu.example.org', 'eu'],
  ['any depth below it', 'a.b.example.org', 'below'],
  ['a pattern has not the name itself', 'example.org', 'any'],
  ['a name that only ends alike', 'badexample.org', 'any'],
  ['an address', '[::1]:8080', 'any'],
])('chooses a pool by the host %s', (_, host, name) => {
  const pools = [
    pool('any', []),
    pool('below', ['*.example.org']),
    pool('eu', ['*.eu.example.org']),
    pool('exact', ['other.example', 'shop.example.org']),
  ];
  expect(choosePool(pools, { host, path: '/' })?.name).toBe(name);
});

test.each([
  ['/', 'rest'],
  ['/shop', 'shop'],
  ['/shop/', 'shop'],
  ['/shop?x=/shop/admin', 'shop'],
  ['/shop;jsessionid=1.n1/cart', 'shop'],
  ['/shopping', 'rest'],
  ['/shop/admin/users', 'admin'],
  ['/shop/administration', 'shop'],
  ['/Shop', 'rest'],
])('chooses a pool for the path %s by its longest prefix of whole segments: %s', (path, name) => {
  const pools = [pool('rest', [], ['/']), pool('shop', [], ['/shop/']), pool('admin', [], ['/x', '/shop/admin'])];
  expect(choosePool(pools, { host: 'example.org', path })?.name).toBe(name);
});

test('prefers a better host to a longer path', () => {
  const pools = [pool('path', [], ['/shop/admin']), pool('host', ['shop.example.org'], ['/shop'])];
  expect(choosePool(pools, { host: 'shop.example.org', path: '/shop/admin' })?.name).toBe('host');
  expect(choosePool(pools, { host: 'shop.example.org', path: '/' })).toBeNull();
});

test('chooses the first of two equal pools, and none if none matches', () => {
  expect(choosePool([pool('one', []), pool('two', [])], { host: 'a', path: '/' })?.name).toBe('one');
  expect(choosePool([pool('one', ['b'])], { host: 'a', path: '/' })).toBeNull();
  expect(choosePool([], { host: 'a', path: '/' })).toBeNull();
});
