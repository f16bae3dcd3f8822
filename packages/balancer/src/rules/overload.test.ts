import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type LoadPeriod, OverloadRule } from './overload.ts';

/** Clients of one kind. */
interface Clients {
  readonly perSecond: number;
  /** How long a request keeps the event loop busy. Null: it is a long poll, which gets no response. */
  readonly workMs: number | null;
  /** How long its response then waits for an outside service. */
  readonly waitMs?: number;
  readonly timeoutMs: number;
  readonly fromMs?: number;
  readonly toMs?: number;
  /** Each sends its next request when it has a response, or a second after a refusal. */
  readonly repeats?: boolean;
}

interface Situation {
  readonly clients: readonly Clients[];
  /** Whether other work blocks the event loop at this time. */
  readonly isBlocked?: (nowMs: number) => boolean;
  /** A minute by default. */
  readonly forMs?: number;
}

interface ModelRequest {
  readonly clients: Clients;
  readonly sentMs: number;
  period: LoadPeriod | null;
}

/** Runs a node that serves its requests in their order, in steps of 1 ms. Returns the times of refusals and of responses in time. */
function run({ clients: kinds, isBlocked = () => false, forMs = 60_000 }: Situation): {
  refused: number[];
  served: number[];
} {
  const waiting = new Set<ModelRequest>();
  const rule = new OverloadRule(() => [...waiting].map(({ sentMs }) => sentMs));
  const [refused, served, rests]: [number[], number[], number[]] = [[], [], []];
  const unread: ModelRequest[] = [];
  const due = new Map<number, (() => void)[]>();
  const at = (ms: number, act: () => void): void => void due.set(ms, [...(due.get(ms) ?? []), act]);
  const leave = (request: ModelRequest): void => {
    if (request.period !== null) rule.leave(request.period);
    request.period = null;
  };
  const respond = (request: ModelRequest, nowMs: number): void => {
    leave(request);
    rule.countResponse(request.sentMs, (rests.at(-50) ?? -500) <= nowMs - 500, waiting.delete(request), nowMs);
    if (nowMs - request.sentMs < request.clients.timeoutMs) served.push(nowMs);
    if (request.clients.repeats) send(request.clients, nowMs);
  };
  const send = (clients: Clients, sentMs: number): void => {
    if (!rule.admits(sentMs)) {
      if (clients.repeats) at(sentMs + 1_000, () => send(clients, sentMs + 1_000));
      return void refused.push(sentMs);
    }
    const request: ModelRequest = { clients, sentMs, period: rule.enter() };
    waiting.add(request);
    if (clients.workMs !== null) unread.push(request);
    at(sentMs + clients.timeoutMs, () => {
      if (waiting.delete(request)) rule.countGivenUp(sentMs, sentMs + clients.timeoutMs);
      if (clients.workMs === null) leave(request);
    });
  };
  let freeAtMs = 0;
  for (let nowMs = 0; nowMs < forMs; nowMs++) {
    for (const act of due.get(nowMs) ?? []) act();
    for (const clients of kinds) {
      const { perSecond, fromMs = 0, toMs = Number.POSITIVE_INFINITY } = clients;
      if (nowMs < fromMs || nowMs >= toMs) continue;
      const countAt = (ms: number): number => Math.floor((perSecond * ms) / 1_000);
      for (let count = countAt(nowMs); count < countAt(nowMs + 1); count++) send(clients, nowMs);
    }
    if (nowMs < freeAtMs || isBlocked(nowMs)) continue;
    const next = unread.shift();
    if (next === undefined) rests.push(nowMs);
    else {
      freeAtMs = nowMs + (next.clients.workMs ?? 0);
      const respondsAtMs = freeAtMs + (next.clients.waitMs ?? 0);
      at(respondsAtMs, () => respond(next, respondsAtMs));
    }
  }
  return { refused, served };
}

/** The node serves a hundred of these in a second. */
const pages = (perSecond: number, more: Partial<Clients> = {}): Clients => ({
  perSecond,
  workMs: 10,
  timeoutMs: 3_000,
  ...more,
});
const polls = (perSecond: number, timeoutMs: number): Clients => ({ perSecond, workMs: null, timeoutMs });
/** Items of this length, with a moment for requests between them. */
const batch = (itemMs: number) => (nowMs: number) => nowMs % itemMs >= itemMs / 3;

describe('in an overload', () => {
  test.each<[string, Situation]>([
    ['of 1.5 times its capacity', { clients: [pages(150)] }],
    ['of 1.2 times its capacity', { clients: [pages(120)] }],
    ['of five times its capacity', { clients: [pages(500)] }],
    ['of pages that wait for a database', { clients: [pages(150, { waitMs: 500 })] }],
    ['whose clients wait for 10 s', { clients: [pages(200, { timeoutMs: 10_000 })] }],
    [
      'whose clients give up after two to four seconds',
      { clients: [2_000, 2_500, 3_000, 3_500, 4_000].map((timeoutMs) => pages(30, { timeoutMs })) },
    ],
    ['in which a few clients are patient', { clients: [pages(140), pages(10, { timeoutMs: 60_000 })] }],
    ['beside long polls', { clients: [pages(150), polls(10, 30_000)] }],
    ['that begins with a block', { clients: [pages(150)], isBlocked: (ms) => ms > 2_000 && ms < 10_000 }],
  ])('%s, the node comes to serve nearly all that it can in time', (_, situation) => {
    const lastHundredSeconds = run({ ...situation, forMs: 150_000 }).served.filter((ms) => ms >= 50_000);
    expect(lastHundredSeconds.length).toBeGreaterThan(9_200);
  });

  test('nothing is refused before clients give up, or once the load has fallen', () => {
    const { refused } = run({ clients: [pages(150, { toMs: 30_000 }), pages(50, { fromMs: 30_000 })] });
    expect(refused[0]).toBeGreaterThan(9_000);
    expect(refused.at(-1)).toBeLessThan(30_100);
  });

  test('the limit follows when the pages become slower', () => {
    const { served } = run({ clients: [pages(150, { toMs: 20_000 }), pages(150, { fromMs: 20_000, workMs: 40 })] });
    expect(served.filter((ms) => ms >= 35_000).length).toBeGreaterThan(600);
  });

  test('a patient crowd that comes after it is not refused', () => {
    const crowd = pages(2_000, { fromMs: 40_000, toMs: 40_500, timeoutMs: 30_000 });
    expect(run({ clients: [pages(150, { toMs: 25_000 }), crowd] }).refused.at(-1)).toBeLessThan(25_000);
  });
});

test.each<[string, Situation]>([
  ['a block', { clients: [pages(20, { timeoutMs: 2_000 })], isBlocked: (ms) => ms > 5_000 && ms < 25_000 }],
  [
    'the long catching up after a block',
    { clients: [pages(80, { timeoutMs: 2_000 })], isBlocked: (ms) => ms > 5_000 && ms < 13_000 },
  ],
  ['a batch with long items', { clients: [pages(30, { timeoutMs: 1_500 })], isBlocked: batch(3_000) }],
  ['long polls that users leave', { clients: [pages(10), polls(50, 5_000)] }],
  ['long polls beside a batch', { clients: [pages(30), polls(50, 5_000)], isBlocked: batch(300) }],
  ['long polls at a node that is nearly full', { clients: [pages(98), polls(100, 5_000)] }],
  ['a slow outside service', { clients: [pages(50, { toMs: 5_000 }), pages(50, { fromMs: 5_000, waitMs: 8_000 })] }],
  [
    'a slow outside service at a node that is nearly full',
    { clients: [pages(60), pages(38, { fromMs: 5_000, waitMs: 20_000 })] },
  ],
  ['a rush of patient clients', { clients: [pages(150, { toMs: 30_000, timeoutMs: 30_000 })] }],
  [
    'a rush in which only few clients give up',
    { clients: [pages(145, { toMs: 30_000, timeoutMs: 30_000 }), pages(5, { timeoutMs: 2_000 })] },
  ],
  [
    'a rush in which half of the clients give up',
    { clients: [pages(100, { toMs: 15_000, timeoutMs: 30_000 }), pages(100, { toMs: 15_000, timeoutMs: 1_500 })] },
  ],
])('refuses nothing for %s', (_, situation) => {
  expect(run(situation).refused).toEqual([]);
});

test('after any history, clients who never give up are soon refused nothing', async () => {
  const between = (min: number, max: number): fc.Arbitrary<number> => fc.noBias(fc.integer({ min, max }));
  const rush = fc.record({
    perSecond: between(20, 200),
    workMs: between(5, 50),
    waitMs: between(0, 500),
    timeoutMs: between(1_000, 3_000),
    fromMs: between(0, 10_000),
    toMs: between(15_000, 20_000),
  });
  const patient = fc.record({ perSecond: between(20, 500), workMs: between(5, 50), repeats: fc.boolean() });
  let limited = 0;
  await fc.assert(
    fc.property(fc.array(rush, { minLength: 1, maxLength: 2 }), patient, (history, load) => {
      const toMs = load.repeats ? 21_000 : 70_000;
      const clients = [...history, { ...load, fromMs: 20_000, toMs, timeoutMs: 1e9 }];
      const lastRefusalMs = run({ clients, forMs: 70_000 }).refused.at(-1) ?? 0;
      if (lastRefusalMs > 20_000) limited += 1;
      expect(lastRefusalMs).toBeLessThan(50_000);
    }),
    { numRuns: 60 },
  );
  expect(limited).toBeGreaterThan(10);
});
