import { expect, test } from 'vitest';
import { type Capacity, OverloadWatch } from './overload.ts';

/** The messages for one report a second, each of which names the overloaded nodes. */
function messagesOf(
  reports: readonly (readonly string[])[],
  capacity: Capacity,
  dropped: readonly number[] = [],
): readonly string[] {
  const watch = new OverloadWatch();
  return reports.flatMap((nodes, at) => {
    const report = nodes.map((node) => ({ node, isOverloaded: true as const }));
    return watch.record(report, dropped[at] ?? 0, capacity, 1_000 * at)?.message ?? [];
  });
}

const both = ['n1', 'n2'];

test('prints one line when an overload begins and one when it ends, also if it pauses', () => {
  expect(messagesOf([[], ['n2'], both, [], both, [], [], [], []], { nodes: 2, processors: 2 })).toEqual([
    'n1 and n2 are overloaded: requests wait in the balancer, because the app keeps the event loop busy. Every processor has a node already, so only cheaper pages or more processors help',
    'the overload of n1 and n2 has ended after 6 s. No write was dropped',
  ]);
});

test('announces the shortest overload too, and counts only the writes that it has dropped', () => {
  const messages = messagesOf([[], both, [], [], []], { nodes: 2, processors: 2 }, [5, 105, 1_205, 1_205, 1_205]);
  expect(messages).toEqual([
    expect.stringContaining('n1 and n2 are overloaded'),
    'the overload of n1 and n2 has ended after 3 s. 1,200 writes were dropped, because their clients had left',
  ]);
});

test('names the remedy that fits the cluster', () => {
  expect(messagesOf([both, both], { nodes: 2, processors: 8 })[0]).toContain('limpet scale 8');
  expect(messagesOf([['n1'], ['n1']], { nodes: 2, processors: 8 })[0]).toMatch(/^n1 is overloaded.*--rebalance/);
});
