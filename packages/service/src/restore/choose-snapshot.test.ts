import { expect, test } from 'vitest';
import type { StoredSnapshot } from '../backup/snapshots.ts';
import { chooseById, chooseNewest, chooseServer } from './choose-snapshot.ts';

const all: readonly StoredSnapshot[] = (
  [
    ['aaaa1111', 'old', 'shop', true],
    ['aaaa2222', 'old', 'wiki', true],
    ['bbbb3333', 'new', 'shop', true],
    ['cccc4444', 'old', 'wiki', false],
    ['dddd5555', 'old', 'shop', true],
  ] as const
).map(([id, server, service, isComplete], timeMs) => ({ id, server, service, isComplete, timeMs, host: 'debian' }));

test("takes the newest snapshot of the server that is named, or of the service's only one", () => {
  expect(chooseNewest(chooseServer(all, 'shop', 'old')).id).toBe('dddd5555');
  expect(chooseNewest(chooseServer(all.slice(0, 3), 'wiki', undefined)).id).toBe('aaaa2222');
});

test.each(['shop', undefined])('does not choose between servers with the same host name, for %s', (service) => {
  expect(() => chooseServer(all, service, undefined)).toThrow(/--server old .*\n +--server new /);
});

test('offers both snapshots if the newest is incomplete', () => {
  expect(() => chooseNewest(chooseServer(all, 'wiki', undefined))).toThrow(
    /--at cccc4444 +incomplete.*\n +--at aaaa2222 +complete/,
  );
});

test('names what the repository has instead', () => {
  expect(() => chooseServer(all, 'blog', undefined)).toThrow('no snapshot of blog, but only of shop, wiki');
  expect(() => chooseServer(all, 'shop', 'other')).toThrow('no snapshot of a server other');
});

test('takes the beginning of an id only if it names one snapshot of the service', () => {
  expect(chooseById(all, 'wiki', 'CCCC').id).toBe('cccc4444');
  expect(() => chooseById(all, 'shop', 'aaaa')).toThrow('names several snapshots');
  expect(() => chooseById(all, 'shop', '')).toThrow('names no snapshot');
  expect(() => chooseById(all, 'shop', 'cccc')).toThrow('has wiki, not shop');
});
