import { describe, expect, test } from 'vitest';
import type { Checkpoint } from '../base/version-verdict.ts';
import { evidenceMs, withoutBurst } from './response-history.ts';
import { firstMomentMs, firstReportMs, ResponseJudge } from './response-judge.ts';
import { noTraffic } from './traffic.ts';

const [old, fresh] = [
  { slot: { id: 'n2', version: { name: 'v1' } }, incarnation: 1, readyAt: 0 },
  { slot: { id: 'n1', version: { name: 'v1' } }, incarnation: 2, readyAt: 2_000 },
];

/** `fresh` has just become ready. Before that, `old` has failed so many of 10 requests; null: it has had none. */
function restart(oldErrors: number | null, isWatched = false) {
  const totals = new Map<string, typeof noTraffic>();
  const warnings: string[] = [];
  const nodeTraffic = (node: string) => totals.get(node) ?? noTraffic;
  const watch = new ResponseJudge(
    { responsesOf: nodeTraffic, requestsOf: () => noTraffic },
    { readyPath: null, readyTimeoutMs: 60_000, watch: isWatched },
    (line) => warnings.push(line),
  );
  const count = (node: string, errors: number): void => {
    const before = nodeTraffic(node);
    totals.set(node, { ...before, requests: before.requests + 10, errors: before.errors + errors });
  };
  watch.sample([old], 0);
  if (oldErrors !== null) count('n2', oldErrors);
  watch.sample([old], 1_500);
  watch.sample([old, fresh], 2_000);
  const respond = (errors: number, nowMs: number) => {
    count('n1', errors);
    watch.sample([old, fresh], nowMs);
    return watch.firstResponsesOf(fresh, nowMs);
  };
  return { watch, respond, warnings };
}

test('waits for the first responses only if the cluster has requests, and not for long', () => {
  expect(restart(null).watch.firstResponsesOf(fresh, 2_000)).toBe('serving');
  const { watch } = restart(0);
  expect([2_000, 2_000 + firstReportMs].map((at) => watch.firstResponsesOf(fresh, at))).toEqual(['unheard', 'serving']);
});

test('finds a worker failing until it responds well once, and warns once', () => {
  const { respond, warnings } = restart(0);
  const verdicts = [10, 10, 10, 3, 0, 10].map((errors, second) => respond(errors, 3_000 + 1_000 * second));
  expect(verdicts).toEqual(['failing', 'failing', 'failing', 'failing', 'serving', 'serving']);
  expect(warnings).toEqual(['n1 is new, and it responds with status 5xx']);
});

test('names --ready-path when a worker serves after it has failed in its first moment', () => {
  const { respond, warnings } = restart(0);
  for (const [second, errors] of [4, 0].entries()) respond(errors, 3_000 + 1_000 * second);
  expect(warnings).toEqual([expect.stringMatching(/^n1 serves now, .* --ready-path/)]);
});

test('does not warn of errors in watch mode', () => {
  const { respond, warnings } = restart(0, true);
  expect([respond(10, 3_000), warnings]).toEqual(['failing', []]);
});

test('does not blame a new worker for errors that the old ones have too', () => {
  expect(restart(10).respond(10, 3_000)).toBe('serving');
});

test('forgets failures that no further response confirms', () => {
  const { watch, respond } = restart(0);
  respond(10, 3_000);
  expect(watch.firstResponsesOf(fresh, 3_000 + evidenceMs)).toBe('serving');
});

type Version = Parameters<ResponseJudge['verdictOf']>[0];

function failureOf(
  judge: ResponseJudge,
  version: Version,
  replaced: string | null,
  checkpoint: Checkpoint = 'serving',
): string | null {
  const verdict = judge.verdictOf(version, replaced, checkpoint);
  return verdict.kind === 'fail' ? verdict.why.text : null;
}

describe('a version', () => {
  /** Its worker is ready at time 0. Each report adds so many requests and errors at its time. */
  function judgeAfter(
    ...reports: readonly (readonly [atMs: number, requests: number, errors: number, clientErrors?: number])[]
  ) {
    let total = noTraffic;
    let replaced = noTraffic;
    const figures = { responsesOf: () => total, requestsOf: (name: string) => (name === 'v1' ? total : replaced) };
    const judge = new ResponseJudge(figures, { readyPath: null, readyTimeoutMs: 60_000, watch: false }, () => {});
    for (const [atMs, requests, errors, clientErrors = 0] of reports) {
      total = {
        ...total,
        requests: total.requests + requests,
        errors: total.errors + errors,
        clientErrors: total.clientErrors + clientErrors,
      };
      judge.sample([old], atMs);
    }
    return {
      failure: (errorsMax: number | null = 5) => failureOf(judge, { name: 'v1', errorsMax }, null),
      failureOfDeploy(formerPercent = 0) {
        replaced = { ...noTraffic, requests: 100, errors: formerPercent };
        return failureOf(judge, { name: 'v1', errorsMax: 5 }, 'v0');
      },
      doubt: (errorsMax = 5) => failureOf(judge, { name: 'v1', errorsMax }, null, 'end'),
    };
  }

  test('fails only for many recent errors above its limit', () => {
    expect(judgeAfter([5_000, 19, 19]).failure()).toBeNull();
    const { failure } = judgeAfter([5_000, 19, 19], [6_000, 21, 2]);
    expect(failure()).toBe('21 of its last 40 requests failed, more than 5 %');
    expect([failure(60), failure(null)]).toEqual([null, null]);
    expect(judgeAfter([5_000, 40, 21], [5_000 + evidenceMs, 60, 0]).failure()).toBeNull();
  });

  test('does not fail for its first moment if it then serves, or while that lasts', () => {
    expect(judgeAfter([1_000, 23, 16]).failure()).toBeNull();
    expect(judgeAfter([1_000, 23, 23], [firstMomentMs, 2, 0]).failure()).toBeNull();
  });

  test('fails as a canary when its first moment ends, if it has served none of its many requests', () => {
    expect(judgeAfter([1_000, 39, 39], [firstMomentMs - 1, 0, 0]).failure()).toBeNull();
    const { failure, failureOfDeploy } = judgeAfter([1_000, 39, 39], [firstMomentMs, 0, 0]);
    expect(failure(10)).toBe('39 of its last 39 requests failed, more than 10 %');
    expect([failure(100), failure(null), failureOfDeploy()]).toEqual([null, null, null]);
    expect(judgeAfter([1_000, 39, 39], [3 * evidenceMs, 0, 0]).failure()).toContain('39 of its last 39');
    expect(judgeAfter([1_000, 39, 39], [firstMomentMs, 1, 0, 1]).failure()).toContain('39 of its last 40');
    expect(judgeAfter([1_000, 39, 38], [firstMomentMs, 0, 0]).failure()).toBeNull();
    expect(judgeAfter([1_000, 19, 19], [firstMomentMs, 0, 0]).failure()).toBeNull();
  });

  test('fails with the errors of its first moment if it goes on failing', () => {
    const { failure } = judgeAfter([1_000, 23, 23], [firstMomentMs, 2, 2]);
    expect(failure()).toBe('25 of its last 25 requests failed, more than 5 %');
  });

  test.each([
    [3, 3, 5, 'all its 3 requests have failed'],
    [1, 1, 5, 'its only request has failed'],
    [3, 2, 5, null],
    [0, 0, 5, null],
    [3, 3, 100, null],
  ])('with %d requests and %d errors, of which %d %% may fail, raises this doubt: %s', (all, errors, most, doubt) => {
    expect(judgeAfter([5_000, all, errors]).doubt(most)).toBe(doubt);
  });

  test('has its first moment when the last of its nodes is ready', () => {
    const failed = { ...noTraffic, requests: 30, errors: 20 };
    const options = { readyPath: null, readyTimeoutMs: 60_000, watch: false };
    const judge = new ResponseJudge({ responsesOf: () => failed, requestsOf: () => failed }, options, () => {});
    judge.sample([old, { ...old, slot: { ...old.slot, id: 'n9' }, readyAt: 8_000 }], 9_000);
    expect(failureOf(judge, { name: 'v1', errorsMax: 5 }, null)).toBeNull();
  });

  test('gets no credit for a 404', () => {
    expect(judgeAfter([5_000, 3, 2, 1]).doubt()).toBe('all its 2 requests have failed, apart from 1 with status 4xx');
    expect(judgeAfter([5_000, 3, 0, 3]).doubt()).toBeNull();
  });

  test('fails the deploy of a quiet site with its fifth error, unless the old version has failed about as often', () => {
    expect(judgeAfter([1_000, 3, 3], [5_000, 8, 4]).failureOfDeploy()).toBeNull();
    const { failureOfDeploy } = judgeAfter([5_000, 8, 4], [60_000, 2, 1]);
    expect([failureOfDeploy(), failureOfDeploy(25)]).toEqual(['5 of its last 10 requests failed, more than 5 %', null]);
    expect(judgeAfter([5_000, 100, 5]).failureOfDeploy()).toBeNull();
  });

  test('names --ready-path if its only failures were those of its first moment', () => {
    expect(judgeAfter([1_000, 1, 1]).doubt()).toMatch(/^its only request has failed\. .* --ready-path/);
  });
});

test('does not hold an outage against a deploy if the old version, after a long good life, has met it too', () => {
  const totals = new Map<string, typeof noTraffic>();
  const judge = new ResponseJudge(
    { responsesOf: () => noTraffic, requestsOf: (name) => totals.get(name) ?? noTraffic },
    { readyPath: null, readyTimeoutMs: 60_000, watch: false },
    () => {},
  );
  const next = { slot: { id: 'n3', version: { name: 'v2' } }, incarnation: 1, readyAt: 0 };
  const failureAfter = (name: string, requests: number, errors: number): string | null => {
    totals.set(name, { ...noTraffic, requests, errors });
    judge.sample([old, next], 60_000);
    return failureOf(judge, { name: 'v2', errorsMax: 5 }, 'v1');
  };
  failureAfter('v1', 10_000, 0);
  expect(failureAfter('v2', 10, 5)).toContain('5 of its last 10');
  expect(failureAfter('v1', 10_020, 10)).toBeNull();
});

/** A deploy from v1 to v2, whose worker is ready at `readyAt`. Each second, `report` adds the responses of one version. */
function deployAt(readyAt: number, wasUnavailable = false) {
  const totals = new Map<string, typeof noTraffic>();
  const judge = new ResponseJudge(
    { responsesOf: () => noTraffic, requestsOf: (name) => totals.get(name) ?? noTraffic },
    { readyPath: null, readyTimeoutMs: 60_000, watch: false },
    () => {},
  );
  const next = { slot: { id: 'n3', version: { name: 'v2' } }, incarnation: 1, readyAt, wasUnavailable };
  let nowMs = 0;
  function report(requests: number, errors: number): void {
    nowMs += 1_000;
    const name = nowMs > readyAt ? 'v2' : 'v1';
    const before = totals.get(name) ?? noTraffic;
    totals.set(name, { ...noTraffic, requests: before.requests + requests, errors: before.errors + errors });
    judge.sample(name === 'v2' ? [old, next] : [old], nowMs);
  }
  return { judge, report };
}

const byDefault = { name: 'v2', errorsMax: 5, isErrorsDefault: true } as const;

test('gives a canary that begins with 503 ten seconds, and then judges it without a further request', () => {
  const { judge, report } = deployAt(0, true);
  const canary = { name: 'v2', errorsMax: 10 };
  report(39, 39);
  for (let second = 2; second <= 10; second += 1) report(0, 0);
  expect([judge.isInFirstMoment('v2'), failureOf(judge, canary, null)]).toEqual([true, null]);
  report(0, 0);
  expect(judge.isInFirstMoment('v2')).toBe(false);
  expect(failureOf(judge, canary, null)).toBe('39 of its last 39 requests failed, more than 10 %');
});

describe('a deploy of a site with a route that fails anyway', () => {
  /** How many of 100 deploys are rolled back. Requests fail at random: those of v1 only in the last minute of its ten. */
  function countRollbacks(perSecond: number, oldShare: number, newShare: number, version: Version = byDefault): number {
    let seed = 1;
    const draw = (): number => {
      seed = (seed * 48_271) % 2_147_483_647;
      return seed / 2_147_483_647;
    };
    const errorsAt = (share: number): number =>
      Array.from({ length: perSecond }, draw).filter((one) => one < share).length;
    const isRolledBack = (): boolean => {
      const { judge, report } = deployAt(600_000);
      for (let second = 0; second < 600; second += 1) report(perSecond, second < 540 ? 0 : errorsAt(oldShare));
      return Array.from({ length: 30 }).some(() => {
        report(perSecond, errorsAt(newShare));
        return failureOf(judge, version, 'v1') !== null;
      });
    };
    return Array.from({ length: 100 }).filter(isRolledBack).length;
  }

  test.each([
    [3, 0.045],
    [3, 0.3],
    [100, 0.08],
    [100, 0.5],
  ])('gets through at %d requests a second if both versions fail a share of %d', (perSecond, share) => {
    expect(countRollbacks(perSecond, share, share)).toBeLessThanOrEqual(2);
  });

  test.each([
    [3, 0.045, 0.5],
    [3, 0.5, 1],
    [100, 0, 0.06],
    [100, 0.08, 0.25],
  ])('is rolled back at %d requests a second if the share rises from %d to %d', (perSecond, oldShare, newShare) => {
    expect(countRollbacks(perSecond, oldShare, newShare)).toBe(100);
  });

  test('is rolled back above a limit that the operator has chosen', () => {
    expect(countRollbacks(100, 0.08, 0.08, { name: 'v2', errorsMax: 5 })).toBe(100);
  });

  test('gets little excuse from an old version whose only request has failed', () => {
    const { judge, report } = deployAt(1_000);
    report(1, 1);
    for (let second = 0; second < 5; second += 1) report(10, 5);
    expect(failureOf(judge, byDefault, 'v1')).toContain('10 of its last 20');
  });

  test('gets no excuse from an outage of the old version that has ended 200 requests ago', () => {
    const { judge, report } = deployAt(120_000);
    for (let second = 0; second < 120; second += 1) report(10, second < 100 ? 10 : 0);
    for (let second = 0; second < 5; second += 1) report(10, 1);
    expect(failureOf(judge, byDefault, 'v1')).toBe('2 of its last 20 requests failed, more than 5 %');
  });
});

describe("a burst of the old version's errors", () => {
  /** The old version fails `share` of its requests, and all in a burst that ends `gapSeconds` before the new one is ready. */
  function isRolledBack(site: (typeof sites)[number], newShare: number): boolean {
    const { perSecond, ageSeconds, burstSeconds, gapSeconds, share } = site;
    const { judge, report } = deployAt(1_000 * (ageSeconds + burstSeconds + gapSeconds));
    let due = 0;
    const serve = (seconds: number, failing: number): void => {
      for (let second = 0; second < seconds; second += 1) {
        due = (due % 1) + failing * perSecond;
        report(perSecond, Math.floor(due));
      }
    };
    serve(ageSeconds, share);
    serve(burstSeconds, 1);
    serve(gapSeconds, share);
    serve(15, newShare);
    return failureOf(judge, byDefault, 'v1') !== null;
  }

  const sites = [
    { perSecond: 20, ageSeconds: 600, burstSeconds: 3, gapSeconds: 1, share: 0 },
    { perSecond: 20, ageSeconds: 5, burstSeconds: 3, gapSeconds: 0, share: 0 },
    { perSecond: 2, ageSeconds: 600, burstSeconds: 9, gapSeconds: 2, share: 0 },
    { perSecond: 15, ageSeconds: 600, burstSeconds: 3, gapSeconds: 1, share: 0.03 },
    { perSecond: 200, ageSeconds: 600, burstSeconds: 9, gapSeconds: 5, share: 0.1 },
  ];

  test.each(sites)('excuses no broken release, and hinders no sound one: %o', (site) => {
    expect([isRolledBack(site, 1 / 3), isRolledBack(site, site.share)]).toEqual([true, false]);
  });
});

describe('outages of the old version', () => {
  /** `seconds`: how long the old version serves and fails, in turn. Then the new one fails `newShare` for 15 s. */
  function isRolledBack(perSecond: number, seconds: readonly number[], newShare: number): boolean {
    const { judge, report } = deployAt(1_000 * seconds.reduce((sum, one) => sum + one));
    for (const [at, length] of seconds.entries())
      for (let second = 0; second < length; second += 1) report(perSecond, (at % 2) * perSecond);
    for (let second = 0; second < 15; second += 1) report(perSecond, newShare * perSecond);
    return failureOf(judge, byDefault, 'v1') !== null;
  }

  test.each([
    [20, [12, 7, 20, 5, 2]],
    [5, [600, 7, 20, 5, 2]],
    [100, [60, 4, 10, 4, 10, 4, 1]],
  ])('excuse no broken release at %d requests a second, if they are short: %j', (perSecond, seconds) => {
    expect([0.4, 0].map((share) => isRolledBack(perSecond, seconds, share))).toEqual([true, false]);
  });

  test('are usual if they are the clumps of a quiet site, in which nothing else is served', () => {
    const { judge, report } = deployAt(605_000);
    for (let second = 1; second <= 635; second += 1) {
      const errors = second % 15 === 3 ? 10 : 0;
      report(second % 15 === 0 ? 40 : errors, errors);
      if (second > 605) expect(failureOf(judge, byDefault, 'v1')).toBeNull();
    }
  });

  test('excuse a release that meets a long one too', () => {
    expect(isRolledBack(20, [600, 25], 1)).toBe(false);
  });
});

test('takes no clump for an outage because one of two balancers has reported nothing else in that second', () => {
  const history = Array.from({ length: 60 }, (_, second) => [
    { atMs: 1_000 * second, readyAt: 0, requests: 20, errors: 0 },
    ...(second % 10 === 5 ? [{ atMs: 1_000 * second + 250, readyAt: 0, requests: 25, errors: 25 }] : []),
  ]).flat();
  expect(withoutBurst(history, 60_000)).toEqual(history);
});

describe('a site whose errors come in clumps, as when a dashboard refreshes its failing tiles', () => {
  /** How many deploys are rolled back, of one for each second between two clumps. Twenty other requests come each second. */
  function countRollbacks(everySeconds: number, clump: number, newErrors: number): number {
    const isRolledBack = (readySecond: number): boolean => {
      const { judge, report } = deployAt(1_000 * readySecond);
      for (let second = 1; second <= readySecond + 30; second += 1) {
        const [tiles, isNew] = [second % everySeconds === 0 ? clump : 0, second > readySecond];
        report(20 + tiles, tiles + (isNew ? newErrors : 0));
        if (isNew && failureOf(judge, byDefault, 'v1') !== null) return true;
      }
      return false;
    };
    return Array.from({ length: everySeconds }, (_, at) => 120 + at).filter(isRolledBack).length;
  }

  test.each([
    [10, 25],
    [8, 40],
    [5, 15],
  ])(
    'rolls a broken release back, and seldom a sound one, with a clump every %d s of %d errors',
    (everySeconds, clump) => {
      const [sound, broken] = [0, 15].map((newErrors) => countRollbacks(everySeconds, clump, newErrors));
      // A clump in the first two seconds that count is too large a share of so few requests.
      expect(sound).toBeLessThanOrEqual(2);
      expect(broken).toBe(everySeconds);
    },
  );
});

describe('a version whose first response is 503', () => {
  /** It gets ten requests a second, and fails all of them at first. Returns when and how its watch of ten seconds ends. */
  function watch(startSeconds: number, laterErrors: number, wasUnavailable = true): string {
    const { judge, report } = deployAt(0, wasUnavailable);
    for (let second = 1; ; second += 1) {
      report(10, second <= startSeconds ? 10 : laterErrors);
      if (failureOf(judge, byDefault, 'v1') !== null) return `fails after ${second} s`;
      if (second >= 10 && judge.verdictOf(byDefault, 'v1', 'end').kind === 'pass') return `passes after ${second} s`;
    }
  }

  test('has ten seconds to start, which no other version has', () => {
    expect([watch(10, 0), watch(10, 0, false), watch(3, 0, false)]).toEqual([
      'passes after 17 s',
      'fails after 4 s',
      'passes after 10 s',
    ]);
  });

  test('gets the last users meanwhile only if it has served a request', () => {
    const { judge, report } = deployAt(0, true);
    const verdictsAfter = (errors: number): readonly string[] => {
      report(10, errors);
      return (['serving', 'last-step', 'end'] as const).map((at) => judge.verdictOf(byDefault, 'v1', at).kind);
    };
    expect(verdictsAfter(10)).toEqual(['pass', 'wait', 'wait']);
    expect(verdictsAfter(9)).toEqual(['pass', 'pass', 'wait']);
  });

  test('is judged after those ten seconds', () => {
    expect([watch(2, 10), watch(2, 3)]).toEqual(['fails after 11 s', 'fails after 12 s']);
  });
});
