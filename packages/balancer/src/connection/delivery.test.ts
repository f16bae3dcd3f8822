import { Socket } from 'node:net';
import { describe, expect, test } from 'vitest';
import { Delivery } from './send-queues.ts';

/** Whether a delivery that began at 0 is underway after each of these readings, which come a second apart. */
function follow(readings: readonly number[], pauseMs = 2_000): readonly boolean[] {
  const queues = { atMs: 0, isUnavailable: false, read: async () => {}, bytesOf: () => 0 };
  const delivery = new Delivery(new Socket(), queues, 0);
  return readings.map((bytes) => {
    Object.assign(queues, { atMs: queues.atMs + 1_000, bytesOf: () => bytes });
    return delivery.isUnderway(pauseMs, queues.atMs);
  });
}

describe('a delivery', () => {
  test('goes on while the queue shrinks, down to its last bytes', () => {
    expect(follow([90_000, 60_000, 30_000, 500, 100, 0])).toEqual([true, true, true, true, true, false]);
  });

  test('ends when the client has taken nothing for the pause', () => {
    expect(follow([90_000, 60_000, 60_000, 60_000])).toEqual([true, true, true, false]);
    expect(follow([90_000, 90_000, 90_000, 60_000], 30_000)).toEqual([true, true, true, true]);
  });

  test('does not wait for an idle client, or for one that has vanished and left only a GOAWAY', () => {
    expect([follow([0]), follow([39])]).toEqual([[false], [false]]);
  });

  test('asks for a reading and waits for it, unless the kernel gives none', () => {
    const asked: number[] = [];
    const read = async (nowMs: number) => void asked.push(nowMs);
    const queues = { atMs: 4_000, isUnavailable: false, read, bytesOf: () => 0 };
    const delivery = new Delivery(new Socket(), queues, 5_000);
    expect([delivery.isUnderway(2_000, 5_000), asked]).toEqual([true, [5_000]]);
    queues.isUnavailable = true;
    expect(delivery.isUnderway(2_000, 5_020)).toBe(false);
  });
});
