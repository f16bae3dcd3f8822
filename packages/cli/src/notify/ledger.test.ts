import { describe, expect, test } from 'vitest';
import {
  hourMs,
  type Incident,
  type NotifyLedger,
  queueDue,
  recordFailedStart,
  recordIncident,
  resolveIncidents,
} from './ledger.ts';

const death: Incident = { event: 'died', what: 'n1 has died', visitors: 'Nothing.', logs: 'limpet logs' };
const outage: Incident = { ...death, event: 'down', what: 'it is down', resolved: 'it is up' };
const zeroMs = Date.UTC(2027, 0, 1);

/** Calls `act` once a minute. The ledger goes through JSON each time, as it does at a restart. */
function play(minutes: number, act: (ledger: NotifyLedger, minute: number, nowMs: number) => void) {
  let ledger: NotifyLedger = { topics: [], outbox: [] };
  const sent: { minute: number; event: string; text: string }[] = [];
  for (let minute = 0; minute < minutes; minute++) {
    const nowMs = zeroMs + minute * 60_000;
    act(ledger, minute, nowMs);
    queueDue(ledger, nowMs);
    sent.push(...ledger.outbox.splice(0).map(({ event, lines }) => ({ minute, event, text: lines.join(' ') })));
    ledger = JSON.parse(JSON.stringify(ledger));
  }
  return { sent, times: sent.map(({ minute, event }) => `${minute} ${event}`), ledger };
}

const lasting = (isDown: (minute: number) => boolean) => (ledger: NotifyLedger, minute: number, nowMs: number) =>
  isDown(minute) ? recordIncident(ledger, outage, nowMs) : resolveIncidents(ledger, () => true);

describe('the hourly limit', () => {
  test('a crash loop of eight hours sends one message an hour, and their counts add up', () => {
    const { sent, ledger } = play(11 * 60, (one, minute, nowMs) => minute < 480 && recordIncident(one, death, nowMs));
    expect(sent.map(({ minute }) => minute)).toEqual([0, 60, 120, 180, 240, 300, 360, 420, 480]);
    expect(sent.map(({ text }) => Number(/(\d+) times/.exec(text)?.[1] ?? 1))).toEqual([1, ...Array(7).fill(60), 59]);
    expect(ledger.topics).toEqual([]);
  });

  test('each event and each job has its own limit', () => {
    const all = [death, { ...death, job: 'a' }, { ...death, job: 'b' }, outage];
    const { sent } = play(30, (ledger, _, nowMs) => {
      for (const one of all) recordIncident(ledger, one, nowMs);
    });
    expect(sent).toHaveLength(4);
  });

  test('a problem that lasts sends one message, and one when it ends', () => {
    expect(
      play(
        900,
        lasting((minute) => minute < 600),
      ).times,
    ).toEqual(['0 down', '600 down-resolved']);
    expect(
      play(
        900,
        lasting((minute) => minute < 2),
      ).times,
    ).toEqual(['0 down', '2 down-resolved']);
  });

  test.each([1, 7, 20, 29])('a problem that comes and goes every %i minutes then sends one message an hour', (step) => {
    const { sent } = play(
      900,
      lasting((minute) => minute < 600 && Math.floor(minute / step) % 2 === 0),
    );
    const minutes = sent.toSpliced(1, 1).map(({ minute }) => minute);
    expect(Math.min(...minutes.slice(1).map((minute, at) => minute - (minutes[at] ?? 0)))).toBeGreaterThanOrEqual(60);
    expect(`${sent.at(-1)?.event} ${sent.at(-1)?.text}`).toMatch(/down-resolved|It is over/);
  });

  test('a problem that comes back within the hour and stays is told when the hour is over', () => {
    expect(
      play(
        200,
        lasting((minute) => minute !== 1),
      ).times,
    ).toEqual(['0 down', '1 down-resolved', '60 down']);
  });

  test('a clock that is set back by a year holds messages up for an hour at most', () => {
    const ledger: NotifyLedger = { topics: [], outbox: [] };
    for (const nowMs of [zeroMs + 365 * 24 * hourMs, zeroMs, zeroMs + hourMs]) {
      recordIncident(ledger, death, nowMs);
      queueDue(ledger, nowMs);
    }
    expect(ledger.outbox).toHaveLength(2);
  });
});

test('failed starts count when they have followed each other for half a minute', () => {
  const ledger: NotifyLedger = { topics: [], outbox: [] };
  const fail = (second: number): boolean => recordFailedStart(ledger, 1_000 * second, 1_000 * (second + 5));
  expect([0, 10, 500, 510, 520, 530].map(fail)).toEqual([false, false, false, false, false, true]);
});
