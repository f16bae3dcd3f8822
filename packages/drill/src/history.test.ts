import { readdirSync, readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { endOperation, type HistoryEntry } from './history.ts';
import { Linearizer } from './linearizer.ts';
import type { Anomaly, AnomalyKind } from './model.ts';
import { applyOperation, formatState, listMax, type ModelState, type Operation } from './model.ts';

/** All requests of one session, which began as `initial` (null: not there). */
interface SessionHistory {
  readonly initial: ModelState;
  readonly entries: readonly HistoryEntry[];
}

/** Returns the anomalies of a session's history, in the order of the responses. */
function checkHistory({ initial, entries }: SessionHistory): readonly Anomaly[] {
  const linearizer = new Linearizer(initial);
  const numbers = new Map<HistoryEntry, number>();
  const anomalies: Anomaly[] = [];
  // At equal times invocations sort first. Overlap allows more orders, so a tie never causes a false alarm.
  const moments = entries
    .flatMap((entry) => [
      { at: entry.invokedAt, order: 0, entry },
      { at: entry.endedAt, order: 1, entry },
    ])
    .sort((a, b) => a.at - b.at || a.order - b.order);
  for (const { order, entry } of moments) {
    if (order === 0) {
      numbers.set(entry, linearizer.invoke(entry.operation));
      continue;
    }
    const id = numbers.get(entry);
    const anomaly = id === undefined ? null : endOperation(linearizer, id, entry.ending);
    if (anomaly !== null) anomalies.push(anomaly);
  }
  return anomalies;
}

const folder = new URL('./histories/', import.meta.url);
const stored = (kind: 'good' | 'bad'): readonly (readonly [string, SessionHistory])[] =>
  readdirSync(new URL(`${kind}/`, folder)).map((name) => [
    name.replace('.json', ''),
    JSON.parse(readFileSync(new URL(`${kind}/${name}`, folder), 'utf8')),
  ]);

/** The anomaly expected for each bad history. */
const names: Readonly<Record<string, AnomalyKind>> = {
  'answer-of-another-request': 'lost',
  'doubled-after-unknown': 'doubled',
  'doubled-append': 'doubled',
  'doubled-increment': 'doubled',
  'executed-but-absent': 'lost',
  'foreign-value': 'foreign',
  forked: 'lost',
  'lost-append': 'lost',
  'lost-session': 'lost-session',
  'lost-write': 'lost',
  'non-monotonic-read': 'lost',
  reordered: 'reordered',
  'replaced-by-another': 'foreign',
  resurrected: 'resurrected',
  'stale-read': 'lost',
  'too-early': 'doubled',
  torn: 'lost',
  'unacknowledged-then-vanished': 'doubled',
};

describe('stored histories', () => {
  test.each(stored('bad'))('rejects the history %s with the anomaly that it is named for', (name, history) => {
    expect(checkHistory(history)[0]?.kind).toBe(names[name]);
  });

  test('has a case for every bad history', () => {
    expect(stored('bad').map(([name]) => name)).toEqual(Object.keys(names).sort());
  });

  test.each(stored('good'))('accepts the history %s', (_, history) => {
    expect(checkHistory(history)).toEqual([]);
  });
});

const initial: ModelState = { user: 'ann', counter: 0, list: [] };
const operations: readonly Operation[] = [
  { kind: 'add' },
  { kind: 'append', value: 'x' },
  { kind: 'append', value: 'y' },
  { kind: 'read' },
  { kind: 'logout' },
];

interface Plan {
  readonly operation: Operation;
  readonly from: number;
  readonly takes: number;
  /** When the operation takes effect, between its invocation and its end. */
  readonly at: number;
  readonly fate: 'answered' | 'ran' | 'unknown, ran' | 'unknown, ran late' | 'unknown' | 'refused';
}

const plans = fc.array(
  fc.record<Plan>({
    operation: fc.constantFrom(...operations),
    from: fc.integer({ min: 0, max: 60 }),
    takes: fc.integer({ min: 1, max: 25 }),
    at: fc.double({ min: 0.05, max: 0.95, noNaN: true }),
    fate: fc.constantFrom(
      'answered',
      'answered',
      'answered',
      'ran',
      'unknown, ran',
      'unknown, ran late',
      'unknown',
      'refused',
    ),
  }),
  { maxLength: 6 },
);

/** The history that a perfect server makes of the plans. */
function play(planned: readonly Plan[]): SessionHistory {
  let state: ModelState = initial;
  const shown = new Map<Plan, ModelState>();
  const effectAt = ({ from, takes, at, fate }: Plan): number =>
    from + takes * at + (fate === 'unknown, ran late' ? 30 : 0);
  for (const plan of [...planned].sort((a, b) => effectAt(a) - effectAt(b))) {
    if (plan.fate === 'refused' || plan.fate === 'unknown') continue;
    const effect = applyOperation(state, plan.operation);
    state = effect.after;
    shown.set(plan, effect.shown);
  }
  const entries = planned.map((plan): HistoryEntry => {
    const { operation, from, takes, fate } = plan;
    const entry = { operation, invokedAt: from, endedAt: from + takes };
    if (fate === 'answered') return { ...entry, ending: { kind: 'answered', shown: shown.get(plan) ?? null } };
    return { ...entry, ending: { kind: fate === 'ran' || fate === 'refused' ? fate : 'unknown' } };
  });
  return { initial, entries };
}

/** Brute-force reference: searches all orders that respect time, with any subset of the unknown operations, for one that fits. */
function isLinearizable({ initial: begin, entries }: SessionHistory): boolean {
  const explain = (state: ModelState, left: readonly HistoryEntry[]): boolean => {
    if (left.every(({ ending }) => ending.kind === 'unknown' || ending.kind === 'refused')) return true;
    return left.some((entry) => {
      const { ending, operation } = entry;
      if (ending.kind === 'refused') return false;
      // Nothing that had ended before this one began may come after it.
      if (left.some((o) => o.ending.kind !== 'unknown' && o.ending.kind !== 'refused' && o.endedAt < entry.invokedAt))
        return false;
      const { after, shown } = applyOperation(state, operation);
      if (ending.kind === 'answered' && formatState(shown) !== formatState(ending.shown)) return false;
      return explain(
        after,
        left.filter((o) => o !== entry),
      );
    });
  };
  return explain(begin, entries);
}

describe('any history', () => {
  test('is accepted if a perfect server made it', async () => {
    await fc.assert(
      fc.property(plans, (planned) => checkHistory(play(planned)).length === 0),
      { numRuns: 2_000 },
    );
  });

  test('is judged as the definition says when one response is changed', async () => {
    const spoilt = fc.tuple(
      plans,
      fc.nat(),
      fc.constantFrom<ModelState>(null, initial, { ...initial, counter: 1 }, { ...initial, list: ['x'] }),
    );
    let rejected = 0;
    await fc.assert(
      fc.property(spoilt, ([planned, at, shown]) => {
        const history = play(planned);
        const entries = history.entries.map(
          (entry, index): HistoryEntry =>
            index === at % Math.max(1, planned.length) ? { ...entry, ending: { kind: 'answered', shown } } : entry,
        );
        const isGood = isLinearizable({ ...history, entries });
        if (!isGood) rejected += 1;
        expect(checkHistory({ ...history, entries }).length === 0).toBe(isGood);
      }),
      { numRuns: 2_000 },
    );
    expect(rejected).toBeGreaterThan(200);
  });

  test('is searched within a bound when many concurrent requests have an unknown outcome', () => {
    const entries = Array.from(
      { length: 12 },
      (_, index): HistoryEntry => ({
        operation: { kind: 'append', value: `v${index}` },
        invokedAt: index,
        endedAt: 100,
        ending: { kind: 'unknown' },
      }),
    );
    const read = { operation: { kind: 'read' }, invokedAt: 200, endedAt: 201 } as const;
    const impossible: HistoryEntry = { ...read, ending: { kind: 'answered', shown: { ...initial, list: ['nobody'] } } };
    expect(checkHistory({ initial, entries: [...entries, impossible] }).map(({ kind }) => kind)).toEqual(['undecided']);
  });
});

describe('a full list', () => {
  const list = Array.from({ length: listMax }, (_, at) => `v${at}`);
  const full: ModelState = { user: 'ann', counter: 0, list };
  const shows = (shown: readonly string[]) =>
    checkHistory({
      initial: full,
      entries: [
        {
          operation: { kind: 'append', value: 'w' },
          invokedAt: 0,
          endedAt: 1,
          ending: { kind: 'answered', shown: { user: 'ann', counter: 0, list: shown } },
        },
      ],
    }).map(({ kind }) => kind);

  test('drops its oldest value on an append', () => {
    expect(shows([...list.slice(1), 'w'])).toEqual([]);
  });

  test('reports a doubled append, although that pushed two values out', () => {
    expect(shows([...list.slice(2), 'w', 'w'])).toEqual(['doubled']);
  });

  test('reports a missing append as lost', () => {
    expect(shows(list)).toEqual(['lost']);
  });
});
