import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { type IndexEntry, keyBytes, SessionIndex } from './session-index.ts';

const entryOf = (version: number): IndexEntry => ({
  log: 3,
  segment: 7,
  offset: 4_000_000_000,
  length: 300,
  base: 6,
  chain: 900,
  version,
  bytes: 250,
  lifeSeconds: 604_800,
  formerLifeSeconds: 1,
  expiresAt: 1_800_000_100_000,
  epoch: 2 ** 33 + 5,
  touchedAt: 1_800_000_000_123.5,
  isDeleted: version % 2 === 1,
});

test('session index: entries come, change and go: it has what a map has', () => {
  const index = new SessionIndex();
  const expected = new Map<string, IndexEntry>();
  const ids = Array.from({ length: 5_000 }, () => randomBytes(30));
  const pick = () => ids[Math.floor(Math.random() * ids.length)] as Buffer;
  for (let step = 0; step < 20_000; step += 1) {
    const id = pick();
    if (step % 3 === 0) {
      index.delete(id);
      expected.delete(id.toString('hex'));
    } else {
      index.set(id, 0, entryOf(step), entryOf(step));
      expected.set(id.toString('hex'), entryOf(step));
    }
  }
  expect(index.size).toBe(expected.size);
  const found = new Map(ids.flatMap((id) => (index.get(id) === null ? [] : [[id.toString('hex'), index.get(id)]])));
  expect(found).toEqual(expected);
  const visited = new Set<string>();
  let table = 0;
  do {
    table = index.visit(
      table,
      (key, { version }) => void visited.add(`${Buffer.from(key).toString('hex')} ${version}`),
    );
  } while (table !== 0);
  const all = [...expected].map(([id, { version }]) => `${id.slice(0, 2 * keyBytes)} ${version}`);
  expect([...visited].sort()).toEqual(all.sort());
});

test('session index: a use: counts when it is later, for a session that is there', () => {
  const [index, id, other] = [new SessionIndex(), randomBytes(30), randomBytes(30)];
  index.set(id, 0, entryOf(1), entryOf(1));
  index.touch(id, 0, 5);
  expect(index.get(id)?.touchedAt).toBe(entryOf(1).touchedAt);
  index.touch(id, 0, entryOf(1).touchedAt + 1);
  index.touch(other, 0, 5);
  expect([index.get(id)?.touchedAt, index.get(other)]).toEqual([entryOf(1).touchedAt + 1, null]);
});

test('session index: most entries go: the tables shrink, and keep the rest', () => {
  const index = new SessionIndex();
  const ids = Array.from({ length: 50_000 }, () => randomBytes(30));
  for (const id of ids) index.set(id, 0, entryOf(2), entryOf(2));
  const { bytes } = index;
  for (const id of ids.slice(2_000)) index.delete(id);
  expect(index.bytes).toBeLessThan(bytes / 4);
  expect(ids.filter((id) => index.get(id) !== null).length).toBe(2_000);
});
