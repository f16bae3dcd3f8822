import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type Pin, PinTable } from './pin-table.ts';

const idleMs = 1000;
const pin = (key: string, upstream = 'n1', isLearned = true) => ({
  pool: 'shop',
  key,
  upstream,
  address: 7,
  isLearned,
  idleMs,
});

const whereIs = (table: PinTable, key: string, nowMs: number) => table.find(key, nowMs)?.upstream ?? null;

describe('the pin table', () => {
  test('evicts the longest unused pin when it is full', () => {
    const table = new PinTable(3);
    for (const key of ['a', 'b', 'c']) table.pin(pin(key), 0);
    expect(whereIs(table, 'a', 1)).toBe('n1');
    table.pin(pin('d'), 2);
    expect(['a', 'b', 'c', 'd'].map((key) => whereIs(table, key, 3))).toEqual(['n1', null, 'n1', 'n1']);
  });

  test('keeps learned pins during a flood of invented ids', () => {
    const table = new PinTable(100);
    for (let user = 0; user < 100; user++) table.pin(pin(`user ${user}`), 0);
    for (let id = 0; id < 10_000; id++) table.pin(pin(`made up ${id}`, 'n2', false), 0);
    expect(table.size).toBe(200);
    for (let user = 0; user < 100; user++) expect(whereIs(table, `user ${user}`, 1)).toBe('n1');
  });

  test('forgets an unused pin, in this table and in those that got it', () => {
    const table = new PinTable();
    table.pin(pin('a'), 0);
    const [told] = table.news();
    expect(whereIs(table, 'a', idleMs - 1)).toBe('n1');
    expect(whereIs(table, 'a', 2 * idleMs - 2)).toBe('n1');
    expect(table.find('a', 3 * idleMs)).toBeNull();
    expect(told === undefined ? null : new PinTable().learn([told], idleMs)).toEqual([]);
  });

  test('shares a pin in constant use seldom, but before others forget it', () => {
    const here = new PinTable();
    const there = new PinTable();
    here.pin(pin('a'), 0);
    let told = 0;
    for (let now = 0; now < 20 * idleMs; now += 10) {
      here.find('a', now);
      const news = here.news();
      told += news.length;
      there.learn(news, now);
      expect(there.all(now)).toHaveLength(1);
    }
    expect(told).toBeLessThan(20 * 8 + 2);
  });

  test('converges whatever the order of the messages', async () => {
    const pins = fc.array(
      fc.record({
        pool: fc.constant('shop'),
        key: fc.constantFrom('a', 'b'),
        upstream: fc.constantFrom('n1', 'n2', 'n3'),
        address: fc.nat(1),
        isLearned: fc.boolean(),
        setAt: fc.nat(3),
        usedAt: fc.nat(3),
        idleMs: fc.constant(idleMs),
      }),
      { maxLength: 8 },
    );
    const whereAll = (table: PinTable) =>
      ['a', 'b'].map((key) => [whereIs(table, key, 5), table.find(key, 5)?.address]);
    await fc.assert(
      fc.property(pins, fc.iterator(fc.nat()), (told, order) => {
        const shuffled: Pin[] = [];
        for (const one of told) shuffled.splice((order.next().value ?? 0) % (shuffled.length + 1), 0, one);
        const [here, there] = [new PinTable(), new PinTable()];
        here.learn(told, 5);
        for (const one of shuffled) there.learn([one], 5);
        expect(whereAll(here)).toEqual(whereAll(there));
      }),
    );
  });
});
