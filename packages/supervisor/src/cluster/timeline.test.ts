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
