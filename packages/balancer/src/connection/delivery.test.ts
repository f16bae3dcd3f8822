import { Socket } from 'node:net';
import { describe, expect, test } from 'vitest';
import { Delivery, formatPeer, parseQueues, ReadProgress, readEveryMs, SendQueues } from './send-queues.ts';

const pauses = { readerMs: 2_000, silentMs: 2_000, checkMs: 100 };

const noQueues = () => ({
  atMs: 0,
  isUnavailable: false,
  read: async () => {},
  of: () => ({ bytes: 0, isSilent: false }),
});

/** A socket to which the kernel has accepted so many bytes. */
const socketWith = (handle: { bytesWritten: number }): Socket => ({ _handle: handle }) as unknown as Socket;

/**
 * Whether a delivery that began at 0 is underway after each of these readings, which come a second apart. `laterBytes` were written after
 * its response.
 */
function follow(readings: readonly number[], readerMs = 2_000, isSilent = false, laterBytes = 0): readonly boolean[] {
  const [queues, handle] = [noQueues(), { bytesWritten: 100_000 }];
  const delivery = new Delivery(socketWith(handle), queues);
  delivery.recordResponse(0);
  handle.bytesWritten += laterBytes;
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

  test('does not wait for what was written after the response, such as an event stream', () => {
    expect(follow([50_000], 2_000, false, 50_000)).toEqual([false]);
    expect(follow([60_000, 55_000, 50_000], 2_000, false, 50_000)).toEqual([true, true, false]);
  });

  test('may be large only if much has been written since the client had taken everything', () => {
    const [queues, handle] = [noQueues(), { bytesWritten: 0 }];
    const delivery = new Delivery(socketWith(handle), queues);
    const respond = (bytes: number): boolean => {
      handle.bytesWritten += bytes;
      delivery.recordResponse(queues.atMs);
      return delivery.mayBeLarge;
    };
    expect([respond(40_000), respond(40_000)]).toEqual([false, true]);
    queues.atMs += 100;
    expect([delivery.isUnderway(pauses, queues.atMs), respond(40_000)]).toEqual([false, false]);
  });

  test('asks for a reading and waits for it, unless the kernel gives none', () => {
    const asked: number[] = [];
    const read = async (nowMs: number) => void asked.push(nowMs);
    const queues = { atMs: 4_000, isUnavailable: false, read, of: () => ({ bytes: 0, isSilent: false }) };
    const delivery = new Delivery(new Socket(), queues);
    delivery.recordResponse(5_000);
    expect([delivery.isUnderway(pauses, 5_000), asked]).toEqual([true, [5_000]]);
    queues.isUnavailable = true;
    expect(delivery.isUnderway(pauses, 5_020)).toBe(false);
  });
});

describe.each([
  [3_600_000, 250],
  [30_000, 8],
])('a client that reads nothing for a send timeout of %i ms', (limitMs, readingsMax) => {
  /** Checks every second until the client is given up. A reading is there at the next check. */
  async function expectFewReadings(watch: (queues: SendQueues) => (nowMs: number) => boolean): Promise<void> {
    const queues = Object.assign(new SendQueues(), { of: () => ({ bytes: 90_000, isSilent: false }) });
    let readings = 0;
    queues.read = async (nowMs) => {
      readings += 1;
      await Promise.resolve();
      queues.atMs = nowMs;
    };
    const isOver = watch(queues);
    let nowMs = 1_000;
    while (!(await isOver(nowMs)) && nowMs < 2 * limitMs) nowMs += 1_000;
    expect(readings).toBeLessThanOrEqual(readingsMax);
    expect(nowMs).toBeGreaterThanOrEqual(limitMs);
    expect(nowMs).toBeLessThanOrEqual(limitMs + 20_000);
  }

  test('causes few readings of the tables if the kernel has the end of its response', () =>
    expectFewReadings((queues) => {
      const delivery = new Delivery(new Socket(), queues);
      delivery.recordResponse(0);
      const checkMs = readEveryMs(limitMs);
      return (nowMs) => !delivery.isUnderway({ readerMs: limitMs, silentMs: limitMs, checkMs }, nowMs);
    }));

  test('causes few readings of the tables if the balancer has more for it', () =>
    expectFewReadings((queues) => {
      const progress = new ReadProgress(new Socket(), queues);
      return (nowMs) => progress.isStalled(0, limitMs, nowMs);
    }));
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

test("the front's queue towards a client is found by the client's address and port", () => {
  const table = `
   1: 010200C0:01BB 070200C0:9B4A 01 000D4E40:00000000 04:00000050 00000000     0        1 11 2 00000000c7038c76 20 0 0 15 -1
   2: B80D0120000000000000000001000000:01BB B80D01200000000000000000AB000000:03E8 01 00001388:00000000 01:00000134 00000000     0        0 12 2 0 326 0 0 1 -1`;
  const queues = new Map(parseQueues(table));
  expect(queues.get(formatPeer('192.0.2.7', 39_754))?.bytes).toBe(872_000);
  expect(queues.get(formatPeer('2001:db8::ab', 1_000))?.bytes).toBe(5_000);
});
