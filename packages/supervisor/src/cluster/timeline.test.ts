import { withHappening } from '@limpet/core';
import { expect, test } from 'vitest';
import { TimelineRecorder } from './timeline.ts';

const textsOf = (timeline: TimelineRecorder) => timeline.all.map(({ text }) => text);

test('numbers the events of a later supervisor above those of the earlier one', () => {
  const [former, later] = [new TimelineRecorder(1_000), new TimelineRecorder(9_000)];
  for (let at = 0; at < 600; at += 1) former.event({ kind: 'warning', message: `${at}` });
  later.event({ kind: 'warning', message: 'fresh' });
  const lastSeen = former.all.at(-1)?.id ?? 0;
  expect([former.all.length, later.after(lastSeen).length]).toEqual([500, 1]);
});

test('lists a view after the death that caused it', async () => {
  const timeline = new TimelineRecorder(0);
  timeline.view({ term: 1, number: 8, ring: ['n1', 'n3'] } as never);
  timeline.event({ kind: 'balancer-died', balancer: 'b1', how: 'SIGKILL' });
  await Promise.resolve();
  expect(textsOf(timeline)).toEqual(['b1 died (SIGKILL) and is being replaced', 'in service: n1 n3']);
});

test('lists the nodes in service only when they change', async () => {
  const timeline = new TimelineRecorder(0);
  for (const ring of [['n1'], ['n1', 'n2'], ['n1', 'n2'], ['n1']]) timeline.view({ ring } as never);
  await Promise.resolve();
  expect(textsOf(timeline)).toEqual(['in service: n1', 'in service: n1 n2', 'in service: n1']);
});

test("marks only an improvement of an upstream's health as a recovery", () => {
  const timeline = new TimelineRecorder(0);
  for (const change of ['down', 'up', 'ejected', 'readmitted'] as const) {
    timeline.event({ kind: 'upstream', change, pool: 'shop', upstream: 'n1', message: change });
  }
  expect(timeline.all.filter(({ recovered }) => recovered).map(({ text }) => text)).toEqual(['up', 'readmitted']);
});

test('folds a warning that repeats into its newest line, also for a client that has missed some', () => {
  const timeline = new TimelineRecorder(0);
  const warn = (message: string) => timeline.event({ kind: 'warning', message });
  warn('j1 has ended (exit 1)');
  timeline.event({ kind: 'node-joined', node: 'n1', incarnation: 2 } as never);
  const seen = timeline.all;
  for (let at = 0; at < 600; at += 1) for (const job of ['j1', 'j2']) warn(`${job} has ended (exit 1)`);
  expect(textsOf(timeline)).toEqual([
    'n1 is serving again',
    'j1 has ended (exit 1) · 601 times',
    'j2 has ended (exit 1) · 600 times',
  ]);
  expect(timeline.after(seen.at(-1)?.id ?? 0).reduce(withHappening, seen)).toEqual(timeline.all);
});
