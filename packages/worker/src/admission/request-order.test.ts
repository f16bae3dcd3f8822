import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { RequestOrder } from './request-order.ts';

function createOrder() {
  const [order, started] = [new RequestOrder(), [] as string[]];
  const read = (sender: string, ...numbers: readonly number[]): void => {
    for (const number of numbers) order.run({ sender, number }, () => started.push(`${sender}${number}`));
  };
  return { order, started, read };
}

test('starts a request at once if it is the next of its balancer', () => {
  const { started, read } = createOrder();
  read('a', 0, 1);
  read('b', 0);
  read('a', 2);
  expect(started).toEqual(['a0', 'a1', 'b0', 'a2']);
});

test('sorts the requests that one turn has read, within that turn', async () => {
  const { started, read } = createOrder();
  read('a', 4, 3, 2, 0, 1);
  await nextTurn();
  expect(started).toEqual(['a0', 'a1', 'a2', 'a3', 'a4']);
});

test('waits for a missing request while connections are accepted', async () => {
  const { order, started, read } = createOrder();
  read('a', 1);
  for (let turn = 0; turn < 10; turn++) {
    await nextTurn();
    order.countConnection();
  }
  await nextTurn();
  read('a', 0);
  await nextTurn();
  expect(started).toEqual(['a0', 'a1']);
});

test('gives a missing request up after a whole turn without a connection, and starts it if it still comes', async () => {
  const { started, read } = createOrder();
  read('a', 1, 2);
  await nextTurn();
  await nextTurn();
  read('a', 0, 3);
  expect(started).toEqual(['a1', 'a2', 'a0', 'a3']);
});

test('gives a missing request up although connections never pause', async () => {
  const { order, started, read } = createOrder();
  read('a', 1, 2);
  for (let turn = 0; turn < 50; turn++) {
    order.countConnection();
    await nextTurn();
  }
  expect(started).toEqual(['a1', 'a2']);
});

test('waits for any number of earlier requests that come on one new connection after the other', async () => {
  const { order, started, read } = createOrder();
  read('a', 100);
  for (let number = 0; number < 100; number++) {
    order.countConnection();
    read('a', number);
    await nextTurn();
  }
  await nextTurn();
  expect(started).toEqual(Array.from({ length: 101 }, (_, number) => `a${number}`));
});

test('starts each request in its own asynchronous context', async () => {
  const [order, storage] = [new RequestOrder(), new AsyncLocalStorage<number>()];
  const seen: unknown[] = [];
  for (const number of [2, 1, 0])
    storage.run(number, () => order.run({ sender: 'a', number }, () => seen.push(storage.getStore())));
  await nextTurn();
  expect(seen).toEqual([0, 1, 2]);
});
