import { expect, test } from 'vitest';
import { EarlyErrors, evidenceMs, firstReportMs } from './early-errors.ts';
import { noTraffic } from './traffic.ts';

const [old, fresh] = [
  { slot: { id: 'n2' }, incarnation: 1, readyAt: 0 },
  { slot: { id: 'n1' }, incarnation: 2, readyAt: 2_000 },
];

/** `fresh` has just become ready. Before that, `old` has failed so many of 10 requests; null: it has had none. */
function restart(oldErrors: number | null, isWatched = false) {
  const totals = new Map<string, typeof noTraffic>();
  const warnings: string[] = [];
  const nodeTraffic = (node: string) => totals.get(node) ?? noTraffic;
  const watch = new EarlyErrors(
    { responsesOf: nodeTraffic },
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
    return watch.verdictOf(fresh, nowMs);
  };
  return { watch, respond, warnings };
}

test('waits for the first responses only if the cluster has requests, and not for long', () => {
  expect(restart(null).watch.verdictOf(fresh, 2_000)).toBe('serving');
  const { watch } = restart(0);
  expect([2_000, 2_000 + firstReportMs].map((at) => watch.verdictOf(fresh, at))).toEqual(['unheard', 'serving']);
});

test('finds a worker failing until it responds well once, and warns once', () => {
  const { respond, warnings } = restart(0);
  const verdicts = [10, 10, 3, 0, 10].map((errors, second) => respond(errors, 3_000 + 1_000 * second));
  expect(verdicts).toEqual(['failing', 'failing', 'failing', 'serving', 'serving']);
  expect(warnings).toEqual(['n1 is new, and it responds with status 5xx']);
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
  expect(watch.verdictOf(fresh, 3_000 + evidenceMs)).toBe('serving');
});
