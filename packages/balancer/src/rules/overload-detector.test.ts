import fc from 'fast-check';
import { expect, test } from 'vitest';
import { OverloadDetector } from './overload-detector.ts';

interface Load {
  /** Requests that arrive in each step of 10 ms. The node serves 10 in a step. */
  readonly arrivals: (nowMs: number, servedBefore: number) => number;
  /** Their clients give up after this time. */
  readonly timeoutMs?: number;
  readonly isBlocked?: (nowMs: number) => boolean;
}

/** Runs a load for 40 s. Returns the whole seconds in which the node was overloaded, and whether the operator was ever told. */
function judge({ arrivals, timeoutMs = Number.POSITIVE_INFINITY, isBlocked }: Load) {
  const detector = new OverloadDetector();
  let line: { readonly sinceMs: number; hasLeft: boolean }[] = [];
  const seconds = new Set<number>();
  let [served, isTold] = [0, false];
  for (let nowMs = 0; nowMs < 40_000; nowMs += 10) {
    for (let count = arrivals(nowMs, served); count > 0; count--)
      if (line.push({ sinceMs: nowMs, hasLeft: false }) === 1) detector.beginLine(1, nowMs);
    for (const request of nowMs % 100 === 0 ? line : []) {
      if (request.hasLeft || nowMs - request.sinceMs <= timeoutMs) continue;
      request.hasLeft = true;
      detector.countGivenUp();
    }
    if (detector.isOverloaded(nowMs) && nowMs % 100 === 0) line = line.filter(({ hasLeft }) => !hasLeft);
    for (served = 0; served < 10 && line.length > 0 && !isBlocked?.(nowMs); served++) {
      if (detector.isOverloaded(nowMs)) line.pop();
      else line.shift();
      detector.countServed(line.length, nowMs - (line[0]?.sinceMs ?? nowMs), nowMs);
    }
    if (detector.isOverloaded(nowMs)) seconds.add(Math.floor(nowMs / 1_000));
    isTold ||= detector.isSaturated;
  }
  return { seconds: [...seconds], isTold };
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at);

test.each([500, 3_000, Number.POSITIVE_INFINITY])(
  'finds an overload after about three seconds, if its clients give up after %d ms',
  (timeoutMs) => {
    const { seconds, isTold } = judge({ arrivals: () => 15, timeoutMs });
    expect([2, 3]).toContain(seconds[0]);
    expect(seconds).toEqual(range(seconds[0] ?? 0, 40));
    expect(isTold).toBe(true);
  },
);

test('finds a slight overload once many clients give up', () => {
  expect(judge({ arrivals: () => 11, timeoutMs: 2_000 }).seconds[0]).toBeLessThan(25);
});

test('ends an overload soon after the load has fallen', () => {
  const { seconds } = judge({ arrivals: (nowMs) => (nowMs < 10_000 ? 15 : 5), timeoutMs: 3_000 });
  expect(seconds.at(-1)).toBeLessThan(14);
});

test.each([1_000, 4_000, 20_000])('takes a block of %i ms for no overload, although all clients give up', (blockMs) => {
  const isBlocked = (nowMs: number): boolean => nowMs >= 1_000 && nowMs < 1_000 + blockMs;
  expect(judge({ arrivals: () => 7, timeoutMs: 500, isBlocked })).toEqual({ seconds: [], isTold: false });
});

test('takes long blocks for no overload, even if the node has only a moment between them', () => {
  const isBlocked = (nowMs: number): boolean => nowMs % 3_000 > 10;
  expect(judge({ arrivals: () => 2, timeoutMs: 500, isBlocked })).toEqual({ seconds: [], isTold: false });
});

test('takes no series of blocks for an overload if the node catches up between them', () => {
  fc.assert(
    fc.property(fc.array(fc.integer({ min: 100, max: 4_000 }), { minLength: 1, maxLength: 20 }), (blocksMs) => {
      let [fromMs, index] = [0, 0];
      const isBlocked = (nowMs: number): boolean => {
        const blockMs = blocksMs[index % blocksMs.length] ?? 0;
        if (nowMs < fromMs + 1.5 * blockMs) return nowMs < fromMs + blockMs;
        [fromMs, index] = [nowMs, index + 1];
        return true;
      };
      expect(judge({ arrivals: () => 2, timeoutMs: 200, isBlocked })).toEqual({ seconds: [], isTold: false });
    }),
  );
});

test.each([2_000, 8_000])(
  'takes %i users who each wait for their last response for a crowd, and tells of it',
  (users) => {
    const arrivals = (nowMs: number, before: number): number => (nowMs === 0 ? users : before);
    expect(judge({ arrivals })).toEqual({ seconds: [], isTold: true });
  },
);
