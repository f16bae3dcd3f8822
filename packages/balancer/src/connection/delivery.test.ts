import { Socket } from 'node:net';
import { describe, expect, test } from 'vitest';
import { Delivery, parseQueues } from './send-queues.ts';

const pauses = { readerMs: 2_000, silentMs: 2_000 };

/** Whether a delivery that began at 0 is underway after each of these readings, which come a second apart. */
function follow(readings: readonly number[], readerMs = 2_000, isSilent = false): readonly boolean[] {
  const queues = { atMs: 0, isUnavailable: false, read: async () => {}, of: () => ({ bytes: 0, isSilent: false }) };
  const delivery = new Delivery(new Socket(), queues, 0);
  return readings.map((bytes) => {
    Object.assign(queues, { atMs: queues.atMs + 1_000, of: () => ({ bytes, isSilent }) });
    return delivery.isUnderway({ ...pauses, readerMs }, queues.atMs);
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

  test('ends sooner if the client acknowledges no packet', () => {
    expect(follow([90_000, 90_000, 90_000], 30_000, true)).toEqual([true, true, false]);
  });

  test('does not wait for an idle client, or for one that has vanished and left only a GOAWAY', () => {
    expect([follow([0]), follow([39])]).toEqual([[false], [false]]);
  });

  test('asks for a reading and waits for it, unless the kernel gives none', () => {
    const asked: number[] = [];
    const read = async (nowMs: number) => void asked.push(nowMs);
    const queues = { atMs: 4_000, isUnavailable: false, read, of: () => ({ bytes: 0, isSilent: false }) };
    const delivery = new Delivery(new Socket(), queues, 5_000);
    expect([delivery.isUnderway(pauses, 5_000), asked]).toEqual([true, [5_000]]);
    queues.isUnavailable = true;
    expect(delivery.isUnderway(pauses, 5_020)).toBe(false);
  });
});

test("the kernel's table shows which clients no longer acknowledge data, or probes of their closed windows", () => {
  const table = `
   1: 0100007F:997D 0100007F:9B4A 01 000D4E40:00000000 04:00000050 00000000     0        1 11 2 00000000c7038c76 20 0 0 15 -1
   2: 0100007F:997D 0100007F:9B4B 01 000D4E40:00000000 04:000000E8 00000000     0        3 12 2 00000000c7038c76 20 0 0 15 -1
   3: 0100007F:997D 0100007F:9B58 01 00001388:00000000 01:00000134 0000000A     0        0 13 2 000000003f9e8af6 326 0 0 1 -1
   4: 0100007F:997D 0100007F:9B59 01 00000000:00000000 00:00000000 00000000     0        0 14 1 000000003f9e8af6 20 0 0 10 -1`;
  expect(parseQueues(table)).toEqual([
    ['11', { bytes: 872_000, isSilent: false }],
    ['12', { bytes: 872_000, isSilent: true }],
    ['13', { bytes: 5_000, isSilent: true }],
  ]);
});
