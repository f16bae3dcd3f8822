import { describe, expect, test } from 'vitest';
import type { SessionId } from '../base/ids.ts';
import { CrashSuspects, probePausesMs, routeDeathsMax, servedMin, suspectsMax, suspicionMs } from './crash-suspects.ts';

const [first = 0, second = 0, third = 0] = probePausesMs;

const session = 'a session' as SessionId;
const other = 'another session' as SessionId;
const bug = CrashSuspects.route('GET', '/bug?x=1');

/** A death under this request alone. */
const alone = (ended: string) => ({ ended, isCertain: true });
/** A death under this request and others. */
const among = (ended: string) => ({ ended, isCertain: false });

/** Records the death, and returns to whom the request is refused after it. */
function refusalAfter(suspects: CrashSuspects, ...death: Parameters<CrashSuspects['recordCrash']>): string | null {
  suspects.recordCrash(...death);
  const standing = suspects.standing(death[0], death[1], death[3]);
  return standing.kind === 'refused' ? standing.why : null;
}

describe('crash suspicion', () => {
  test('tells routes apart by method, but not by query', () => {
    expect(bug).toBe('GET /bug');
    expect(CrashSuspects.route('POST', '/bug')).not.toBe(bug);
  });

  test.each([
    ['alone', alone],
    ['among others', among],
  ])('watches only the suspected route for a minute after one death, %s', (_, death) => {
    const suspects = new CrashSuspects();
    expect(suspects.standing(bug, null, 0).kind).toBe('free');
    expect(refusalAfter(suspects, bug, null, death('n1.1'), 0)).toBeNull();
    expect(suspects.standing(bug, null, suspicionMs - 1).kind).toBe('watched');
    expect(suspects.standing('GET /', null, 1).kind).toBe('free');
    expect(suspects.standing(bug, null, suspicionMs).kind).toBe('free');
  });

  test('refuses a session on one page after two deaths there', () => {
    const suspects = new CrashSuspects();
    expect(refusalAfter(suspects, bug, session, among('n1.1'), 0)).toBeNull();
    expect(refusalAfter(suspects, bug, session, among('n1.1'), 5)).toBeNull();
    expect(refusalAfter(suspects, bug, session, among('n2.1'), 10)).toBe('session');
    const refused = { kind: 'refused', why: 'session', forMs: first - 10 };
    expect(suspects.standing(bug, session, 20)).toEqual(refused);
    expect(suspects.standing('GET /', session, 20)).toEqual({ kind: 'free' });
    expect(suspects.standing(bug, other, 20)).toEqual({ kind: 'watched' });
    expect(suspects.standing(bug, session, suspicionMs + 10).kind).toBe('free');
  });

  test('refuses nothing after two deaths more than a minute apart', () => {
    const suspects = new CrashSuspects();
    suspects.recordCrash(bug, session, alone('n1.1'), 0);
    expect(refusalAfter(suspects, bug, session, alone('n2.1'), suspicionMs)).toBeNull();
  });

  test('clears a bystander as soon as it gets a response', () => {
    const suspects = new CrashSuspects();
    suspects.recordCrash('GET /rare', session, among('n1.1'), 0);
    expect(suspects.standing('GET /rare', session, 1).kind).toBe('watched');
    suspects.served('GET /rare', session);
    expect(suspects.standing('GET /rare', session, 1)).toEqual({ kind: 'free' });
    // It is known now as one that is answered.
    suspects.recordCrash('GET /rare', session, among('n2.1'), 2);
    expect(suspects.standing('GET /rare', session, 3)).toEqual({ kind: 'free' });
  });

  test('spares other users of a working page when one session crashes workers there', () => {
    const suspects = new CrashSuspects();
    suspects.served('GET /cart', other);
    const deaths = ['n1.1', 'n2.1', 'n3.1', 'n4.1'];
    const standings = deaths.map((ended, at) => {
      const refused = refusalAfter(suspects, 'GET /cart', session, among(ended), at);
      return [
        refused,
        suspects.standing('GET /cart', session, at).kind,
        suspects.standing('GET /cart', other, at).kind,
      ];
    });
    expect(standings).toEqual([
      [null, 'free', 'free'],
      [null, 'watched', 'free'],
      [null, 'watched', 'free'],
      ['session', 'refused', 'free'],
    ]);
  });

  test('refuses a session at its third crashing page, except on pages that work', () => {
    const suspects = new CrashSuspects();
    suspects.served('GET /', other);
    for (const at of [1, 2]) suspects.recordCrash(`GET /bug/${at}`, session, alone(`n${at}.1`), at);
    expect(suspects.standing('GET /bug/3', session, 3)).toEqual({ kind: 'watched' });
    suspects.recordCrash('GET /bug/3', session, alone('n3.1'), 3);
    expect(suspects.standing('GET /bug/4', session, 4)).toEqual({
      kind: 'refused',
      why: 'session',
      forMs: first - 1,
    });
    expect(suspects.standing('GET /', session, 4).kind).toBe('free');
    expect(suspects.standing('GET /bug/4', other, 4).kind).toBe('free');
  });

  test('refuses a route to everybody after three deaths under different clients', () => {
    const suspects = new CrashSuspects();
    const refusals = Array.from({ length: routeDeathsMax }, (_, at) =>
      refusalAfter(suspects, bug, `client ${at}` as SessionId, alone(`n${at}.1`), at),
    );
    expect(refusals).toEqual([null, null, 'route']);
    expect(suspects.standing(bug, null, 4)).toMatchObject({ kind: 'refused', why: 'route' });
  });

  test('clears a route that crashed workers once it has responded many times', () => {
    const suspects = new CrashSuspects();
    for (const ended of ['n1.1', 'n2.1']) suspects.recordCrash(bug, null, alone(ended), 0);
    for (let served = 1; served < servedMin; served += 1) suspects.served(bug, null);
    expect(suspects.standing(bug, null, 1).kind).toBe('watched');
    suspects.served(bug, null);
    expect(suspects.standing(bug, null, 1).kind).toBe('free');
    suspects.recordCrash(bug, null, alone('n3.1'), 2);
    expect(suspects.standing(bug, null, 3).kind).toBe('watched');
  });

  test('refuses a route at the third death although it responds now and then', () => {
    const suspects = new CrashSuspects();
    for (const [at, ended] of ['n1.1', 'n2.1', 'n3.1'].entries()) {
      suspects.recordCrash(bug, null, alone(ended), at);
      for (let served = 1; served < servedMin; served += 1) suspects.served(bug, null);
    }
    expect(suspects.standing(bug, null, 4)).toMatchObject({ kind: 'refused', why: 'route' });
  });

  test('keeps a session refused on a route that others have cleared', () => {
    const suspects = new CrashSuspects();
    for (const ended of ['n1.1', 'n2.1']) suspects.recordCrash(bug, session, alone(ended), 0);
    for (let served = 0; served < servedMin; served += 1) suspects.served(bug, other);
    expect(suspects.standing(bug, null, 1).kind).toBe('free');
    expect(suspects.standing(bug, session, 1)).toMatchObject({ kind: 'refused', why: 'session' });
  });

  test.each([
    ['before', true],
    ['after', false],
  ])('does not blame requests on answered routes that report a crash %s the likelier one', (_, isFirst) => {
    const suspects = new CrashSuspects();
    suspects.served('POST /order', other);
    suspects.served('POST /cart/0', other);
    for (const at of [1, 2, 3, 4, 5]) {
      const requests = [
        ['POST /order', other],
        [`POST /cart/${at}`, other],
        [`GET /report/${at}`, session],
      ] as const;
      for (const [route, who] of isFirst ? requests : [...requests].reverse())
        suspects.recordCrash(route, who, among(`n1.${at}`), at);
    }
    for (const route of ['POST /order', 'POST /cart/5', 'POST /cart/6'])
      expect(suspects.standing(route, other, 6)).toEqual({ kind: 'free' });
    expect(suspects.standing('GET /report/6', session, 6).kind).toBe('refused');
  });

  test('refuses a family of routes to clients without a session when three of its paths have crashed', () => {
    const suspects = new CrashSuspects();
    suspects.served('GET /report/new', null);
    const refusals = [1, 2, 3].map((at) => refusalAfter(suspects, `GET /report/${at}`, null, alone(`n${at}.1`), at));
    expect(refusals).toEqual([null, null, 'route']);
    expect(suspects.standing('GET /report/4', null, 4).kind).toBe('refused');
    expect(suspects.standing('GET /report/4', other, 4).kind).toBe('free');
    for (const route of ['GET /report/new', 'GET /order/4'])
      expect(suspects.standing(route, null, 4).kind).toBe('free');
  });

  test('does not refuse the siblings of one broken page', () => {
    const suspects = new CrashSuspects();
    for (const at of [1, 2, 3]) suspects.recordCrash('GET /product/13', null, alone(`n${at}.1`), at);
    expect(suspects.standing('GET /product/13', null, 4).kind).toBe('refused');
    expect(suspects.standing('GET /product/14', null, 4)).toEqual({ kind: 'watched' });
  });

  test('forgets the oldest suspect when its table is full', () => {
    const suspects = new CrashSuspects();
    for (let at = 0; at <= suspectsMax; at++) suspects.recordCrash(`GET /${at}`, null, alone('n1.1'), 0);
    expect(suspects.standing('GET /0', null, 1).kind).toBe('free');
    expect(suspects.standing(`GET /${suspectsMax}`, null, 1).kind).toBe('watched');
  });
});

describe.each<[string, (at: number) => string, SessionId | null]>([
  ['a route', () => bug, null],
  ['a route for one session', () => bug, session],
  ['a family of routes', (at) => `GET /report/${at}`, null],
  ['a session', (at) => `GET /page${at}`, session],
])('the refusal of %s', (_, routeAt, who) => {
  function refuse(): CrashSuspects {
    const suspects = new CrashSuspects();
    for (const at of [1, 2, 3]) suspects.recordCrash(routeAt(at), who, alone(`n${at}.1`), 0);
    return suspects;
  }
  const waitMs = (suspects: CrashSuspects, nowMs: number): number | string => {
    const standing = suspects.standing(routeAt(9), who, nowMs);
    return standing.kind === 'refused' ? standing.forMs : standing.kind;
  };

  test('lets one probe through after a pause that counts from the recovery', () => {
    const suspects = refuse();
    suspects.recordRecovery(5_000);
    suspects.recordRecovery(5_500);
    expect([waitMs(suspects, 5_000), waitMs(suspects, 5_000 + first)]).toEqual([first, 0]);
    suspects.beginProbe(routeAt(4), who, 5_000 + first);
    expect(waitMs(suspects, 30_000)).toBe(first);
  });

  test('pauses longer after each probe that crashes, but not after one whose client has left', () => {
    const suspects = refuse();
    suspects.beginProbe(routeAt(4), who, 3_000).end(3_000);
    expect(waitMs(suspects, 3_000)).toBe(first);
    const pauses = [10_000, 20_000].map((nowMs) => {
      const probe = suspects.beginProbe(routeAt(nowMs), who, nowMs);
      suspects.recordCrash(routeAt(nowMs), who, alone(`n1.${nowMs}`), nowMs);
      probe.end(nowMs);
      return waitMs(suspects, nowMs);
    });
    expect(pauses).toEqual([second, third]);
  });

  test('ends with the first probe that succeeds, and returns with the next crash', () => {
    const suspects = refuse();
    const probe = suspects.beginProbe(routeAt(4), who, first);
    probe.succeed();
    suspects.served(routeAt(4), who);
    probe.end(first);
    expect(waitMs(suspects, first)).toBeTypeOf('string');
    expect(suspects.standing(routeAt(4), who, first).kind).toBe('free');
    suspects.recordCrash(routeAt(5), who, alone('n1.2'), first);
    expect(waitMs(suspects, first)).toBe(second);
  });

  test('ends with new code', () => {
    const suspects = refuse();
    suspects.clear();
    expect([waitMs(suspects, 1), suspects.isEmpty]).toEqual(['free', true]);
  });
});

describe('a request whose code has thrown, on a route that is answered', () => {
  const kindOf = (suspects: CrashSuspects, print: string, nowMs = 0) => suspects.standing(bug, null, nowMs, print).kind;

  test('is refused after two crashes, while the other requests of its route are free', () => {
    const suspects = new CrashSuspects();
    suspects.served(bug, null);
    suspects.recordThrow('ann /bug', ['n1.1'], 0);
    expect(kindOf(suspects, 'ann /bug')).toBe('free');
    suspects.recordThrow('ann /bug', ['n1.2'], 0);
    for (let served = 0; served < 2 * servedMin; served += 1) suspects.served(bug, null);
    expect(['ann /bug', 'ann /bug?q=a', 'bob /bug'].map((print) => kindOf(suspects, print))).toEqual([
      'refused',
      'free',
      'free',
    ]);
  });

  test('is cleared by one response, which shows that it does not always crash', () => {
    const suspects = new CrashSuspects();
    suspects.recordThrow('ann /bug', ['n1.1'], 0);
    suspects.served(bug, null, 'ann /bug');
    suspects.recordThrow('ann /bug', ['n1.2'], 0);
    expect(kindOf(suspects, 'ann /bug')).toBe('free');
  });

  test('is served again after a probe that succeeds, and is forgotten in time', () => {
    const suspects = new CrashSuspects();
    suspects.recordThrow('ann /bug', ['n1.1', 'n1.2'], 0);
    suspects.beginProbe(bug, null, first, 'ann /bug').succeed();
    expect(kindOf(suspects, 'ann /bug', first)).toBe('free');
    expect([suspects.hasRepeats(suspicionMs), suspects.isEmpty]).toEqual([false, true]);
  });
});
