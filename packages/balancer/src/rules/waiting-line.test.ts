import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Arrival, mayBeOneClient, Waiter, WaitingLine } from './waiting-line.ts';

const click: Arrival = { session: null, address: 'a', credentials: null, isWrite: false, receivedMs: 0, backlogMs: 0 };

/** The order in which a line serves these, who all come to it before the first is served. */
function orderOf<Name extends string>(isOverloaded: boolean, arrivals: Record<Name, Partial<Arrival>>): Name[] {
  const line = new WaitingLine<Name>();
  for (const [at, [name, arrival]] of (Object.entries(arrivals) as [Name, Partial<Arrival>][]).entries())
    line.add(new Waiter(name, { ...click, receivedMs: at, ...arrival }, 0), false);
  const order: Name[] = [];
  for (let next = line.next(isOverloaded, 0); next !== null; next = line.next(isOverloaded, 0)) {
    order.push(next.item);
    line.remove(next);
  }
  return order;
}

test('serves the oldest first, and in an overload the newest', () => {
  expect(orderOf(false, { a: {}, b: {}, c: {} })).toEqual(['a', 'b', 'c']);
  expect(orderOf(true, { a: {}, b: {}, c: {} })).toEqual(['c', 'b', 'a']);
});

test('gives a request that has waited elsewhere the place of its arrival', () => {
  expect(orderOf(false, { b: { receivedMs: 5 }, c: { receivedMs: 9 }, a: { receivedMs: 1 } })).toEqual(['a', 'b', 'c']);
});

test.each<[string, Partial<Arrival>, Partial<Arrival>]>([
  ['one session', { session: 's' }, { session: 's', address: 'b' }],
  ['one address', {}, {}],
  ['one address with changing cookies', { credentials: 'x' }, { credentials: 'y' }],
  ['one token at two addresses', { credentials: 'x' }, { credentials: 'x', address: 'b' }],
  ['one address before and after a sign-in', {}, { session: 's' }],
])('keeps the order of two writes from %s, even in an overload', (_, first, second) => {
  const writes = { first: { ...first, isWrite: true }, second: { ...second, isWrite: true } };
  expect(orderOf(true, writes)).toEqual(['first', 'second']);
});

test.each<[string, Partial<Arrival>, Partial<Arrival>]>([
  ['sessions', { session: 's' }, { session: 't' }],
  ['addresses', {}, { address: 'b' }],
])('swaps the writes of two %s in an overload', (_, first, second) => {
  const writes = { first: { ...first, isWrite: true }, second: { ...second, isWrite: true } };
  expect(orderOf(true, writes)).toEqual(['second', 'first']);
});

test('lets a read in an overload overtake the reads of its session, but not its writes', () => {
  const [read, write] = [{ session: 's' }, { session: 's', isWrite: true }];
  expect(orderOf(true, { a: read, b: write, c: read, d: read })).toEqual(['b', 'd', 'c', 'a']);
});

test('keeps the order that each client relies on, whatever else waits', () => {
  const arrival = fc.record({
    session: fc.constantFrom(null, 's', 't'),
    address: fc.constantFrom('a', 'b', 'c'),
    credentials: fc.constantFrom(null, 'x', 'y'),
    isWrite: fc.boolean(),
    backlogMs: fc.constantFrom(0, 0, 3, 50),
  });
  fc.assert(
    fc.property(fc.array(arrival, { maxLength: 12 }), fc.boolean(), (arrivals, isOverloaded) => {
      const order = orderOf(isOverloaded, Object.fromEntries(arrivals.map((one, at) => [`r${at}`, one])));
      for (const [at, later] of arrivals.entries())
        for (const [before, earlier] of arrivals.slice(0, at).entries())
          if (mayBeOneClient(earlier, later) && (!isOverloaded || (earlier.isWrite && later.isWrite)))
            expect(order.indexOf(`r${before}`)).toBeLessThan(order.indexOf(`r${at}`));
    }),
    { numRuns: 1_000 },
  );
});

test('gives every fourth turn of an overload to a request that has waited for 10 s', () => {
  const line = new WaitingLine<number>();
  for (let at = 0; at < 8; at++) line.add(new Waiter(at, { ...click, receivedMs: at }, 0), false);
  const order: number[] = [];
  for (let next = line.next(true, 10_001); next !== null; next = line.next(true, 10_001)) {
    order.push(next.item);
    line.remove(next);
    line.countSent();
  }
  expect(order).toEqual([0, 7, 6, 5, 1, 4, 3, 2]);
});

test('lets an urgent request go first', () => {
  const line = new WaitingLine<string>();
  line.add(new Waiter('click', click, 0), false);
  line.add(new Waiter('probe', { ...click, receivedMs: 5 }, 5), true);
  expect(line.next(false, 10)?.item).toBe('probe');
  expect(line.waitMs(10)).toBe(10);
});

test('counts the wait in the backlog, up to one second', () => {
  const waiting = { a: { session: 'a', receivedMs: 0 }, b: { session: 'b', receivedMs: 600 } };
  const late = { session: 'new', receivedMs: 1_100, backlogMs: 5_000 };
  expect(orderOf(false, { ...waiting, late })).toEqual(['a', 'late', 'b']);
});
