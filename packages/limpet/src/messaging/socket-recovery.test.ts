import { expect, test } from 'vitest';
import { type EmittedEvent, SocketRecovery } from './socket-recovery.ts';

/** Two nodes, and a client of `a` that has received one event and then lost its connection. */
function disconnect() {
  const clock = { now: 1_000_000 };
  const [a, b] = [new SocketRecovery(10_000, () => clock.now), new SocketRecovery(10_000, () => clock.now)];
  /** Gives the function that delivers the event to a node. */
  const emit = (from: SocketRecovery, text: string, more: Partial<EmittedEvent> = {}) => {
    const event = { namespace: '/', rooms: ['room'], except: [], isLocal: false, data: [text], ...more };
    const stamp = from.stamp(event.isLocal);
    return (to: SocketRecovery) => to.record(stamp, event);
  };
  const drop = (): void => {
    for (const node of [a, b]) node.keep(a.describe('/', { sid: 's', pid: 'p', rooms: ['s', 'room'], data: {} }));
  };
  const [offset = ''] = [a, b].map(emit(a, 'first'));
  drop();
  const missed = (at: SocketRecovery, from = offset) => at.restore('/', 'p', from)?.missedPackets.map(([text]) => text);
  return { a, b, clock, emit, drop, offset, missed };
}

test('socket recovery: two nodes got events in different orders: the client gets the one that it lacks, once', () => {
  const { a, b, emit, missed } = disconnect();
  const [x, y] = [emit(a, 'x'), emit(b, 'y')];
  const [offset] = [x(a), y(b), x(b), y(a)];
  expect([missed(a, offset), missed(b, offset), missed(b, offset)]).toEqual([['y'], ['y'], undefined]);
});

test('socket recovery: events of other rooms, namespaces and nodes are left out', () => {
  const { a, b, emit, missed, offset } = disconnect();
  for (const more of [{ rooms: ['other'] }, { except: ['s'] }, { namespace: '/other' }])
    [a, b].map(emit(a, 'no', more));
  emit(b, 'no', { isLocal: true })(b);
  emit(a, 'local', { isLocal: true })(a);
  expect([a.restore('/other', 'p', offset), missed(a), missed(b)]).toEqual([null, ['local'], []]);
});

test('socket recovery: the connection drops again during the replay: it continues from there', () => {
  const { a, b, emit, missed, drop, offset } = disconnect();
  for (const deliver of [emit(b, 'x'), emit(a, 'y')]) [a, b].map(deliver);
  const next = String(a.restore('/', 'p', offset)?.missedPackets[0]?.[1]);
  drop();
  expect(missed(b, next)).toEqual(['y']);
});

test('socket recovery: a node has missed an event: it does not claim to recover', () => {
  const { a, b, emit, missed, drop } = disconnect();
  emit(a, 'x')(a);
  drop();
  expect(missed(b)).toBeUndefined();
  [a, b].map(emit(a, 'y'));
  expect([missed(a), missed(b)]).toEqual([['x', 'y'], undefined]);
});

test('socket recovery: a malformed offset, evicted events, or too late: not recovered', () => {
  const { a, b, clock, emit, missed } = disconnect();
  expect(missed(a, 'hello')).toBeUndefined();
  for (let count = 0; count < 33; count += 1) emit(a, 'x'.repeat(1024 ** 2))(a);
  expect(missed(a)).toBeUndefined();
  clock.now += 10_001;
  expect(missed(b)).toBeUndefined();
});
