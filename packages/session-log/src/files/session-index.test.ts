import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { type IndexEntry, keyBytes } from './index-rows.ts';
import { SessionIndex } from './session-index.ts';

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
  size: 480,
  askedUntil: 1_800_000_001_000,
  isEvictable: version % 3 === 0,
  hasReturned: version % 5 !== 0,
  isProvisional: version % 5 === 0,
  isDeleted: version % 2 === 1,
});

test('has the same entries as a map while entries are added, changed and deleted', () => {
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

test('keeps the entries of ids that share a slot while the others are deleted', () => {
  const index = new SessionIndex();
  const ids = Array.from({ length: 300 }, (_, at) => randomBytes(30).fill(0xff, 8, at % 2 === 0 ? 16 : 12));
  for (const [at, id] of ids.entries()) index.set(id, 0, entryOf(at), entryOf(at));
  const versions: (number | undefined)[] = [...ids.keys()];
  for (let step = 0; step < ids.length; step += 1) {
    const at = (7 * step) % ids.length;
    expect(index.delete(ids[at] as Buffer)).toBe(true);
    versions[at] = undefined;
    expect(ids.map((id) => index.get(id)?.version)).toEqual(versions);
  }
});

test('finds every entry that stays while others are added and deleted during a scan', () => {
  const index = new SessionIndex();
  const [old, young] = [entryOf(2), { ...entryOf(2), base: entryOf(2).base + 1 }];
  const ids = Array.from({ length: 3_000 }, () => randomBytes(keyBytes));
  for (const id of ids) index.set(id, 0, old, old);
  const keys: Uint8Array[] = [];
  for (let row = index.size; row > 0;) {
    row = index.findNeeding(row, 10, old.log, old.base, keys);
    for (const id of ids.splice(Math.floor(Math.random() * ids.length), row > 2_000 ? 15 : 2)) index.delete(id);
    index.set(randomBytes(keyBytes), 0, young, young);
  }
  const found = new Set(keys.map((key) => Buffer.from(key).toString('hex')));
  expect(ids.length).toBeGreaterThan(1_000);
  expect(ids.filter((id) => !found.has(id.toString('hex')))).toEqual([]);
  expect(keys.filter((key) => index.get(key)?.base === young.base)).toEqual([]);
});

test('finds exactly the entries that are due, and counts those of a buddy, while others are deleted', () => {
  const index = new SessionIndex();
  const all = Array.from({ length: 5_000 }, (_, at) => ({
    id: randomBytes(keyBytes),
    dueAt: 1_000 * ((at * 37) % 101),
  }));
  for (const { id } of all) index.set(id, 0, entryOf(2), entryOf(2));
  expect(index.findDue(0, 100).length).toBe(100);
  for (const { id, dueAt } of all) index.schedule(id, dueAt, dueAt % 2_000 === 0 ? 'buddy' : 'other');
  const hexOf = (key: Uint8Array): string => Buffer.from(key).toString('hex');
  for (let [left, nowMs] = [all, 0]; left.length > 0; nowMs += 7_000) {
    const due = left.filter(({ dueAt }) => dueAt < nowMs).map(({ id }) => id);
    expect(index.findDue(nowMs, all.length).map(hexOf).sort()).toEqual(due.map(hexOf).sort());
    for (const id of due) index.delete(id);
    left = left.filter(({ dueAt }) => dueAt >= nowMs);
    expect(index.buddies).toBe(left.filter(({ dueAt }) => dueAt % 2_000 === 0).length);
  }
});

test('records a use only if it is later and the session exists', () => {
  const [index, id, other] = [new SessionIndex(), randomBytes(30), randomBytes(30)];
  index.set(id, 0, entryOf(1), entryOf(1));
  index.touch(id, 0, 5);
  expect(index.get(id)?.touchedAt).toBe(entryOf(1).touchedAt);
  index.touch(id, 0, entryOf(1).touchedAt + 1);
  index.touch(other, 0, 5);
  expect([index.get(id)?.touchedAt, index.get(other)]).toEqual([entryOf(1).touchedAt + 1, null]);
});

test('takes less than 104 bytes for an entry, and frees them when it is deleted', () => {
  const index = new SessionIndex();
  const ids = Array.from({ length: 50_000 }, () => randomBytes(30));
  for (const id of ids) index.set(id, 0, entryOf(2), entryOf(2));
  const { bytes } = index;
  expect(bytes / ids.length).toBeLessThan(104);
  for (const id of ids.slice(2_000)) index.delete(id);
  expect(index.bytes).toBeLessThan(bytes / 4);
  expect(ids.filter((id) => index.get(id) !== null).length).toBe(2_000);
});
