import { expect, test } from 'vitest';
import { type Capacity, OverloadWatch } from './overload.ts';

/** The messages for one report a second, each of which names the overloaded nodes. */
function messagesOf(reports: readonly (readonly string[])[], capacity: Capacity): readonly string[] {
  const watch = new OverloadWatch();
  return reports.flatMap((nodes, at) => {
    const report = nodes.map((node) => ({ node, isOverloaded: true as const }));
    return watch.record(report, capacity, 1_000 * at)?.message ?? [];
  });
}

const both = ['n1', 'n2'];

test('prints one line when an overload begins and one when it ends, also if it pauses', () => {
  expect(messagesOf([[], ['n2'], both, [], both, [], [], [], []], { nodes: 2, processors: 2 })).toEqual([
    'n1 and n2 are overloaded: requests wait in the balancer, because the app keeps the event loop busy. Every processor has a node already, so only cheaper pages or more processors help',
    'the overload of n1 and n2 has ended after 4 s',
  ]);
});

test('says nothing of a queue that has stood for a moment', () => {
  expect(messagesOf([both, [], [], [], both, [], [], []], { nodes: 2, processors: 2 })).toEqual([]);
});

test('names the remedy that fits the cluster', () => {
  expect(messagesOf([both, both], { nodes: 2, processors: 8 })[0]).toContain('limpet scale 8');
  expect(messagesOf([['n1'], ['n1']], { nodes: 2, processors: 8 })[0]).toMatch(/^n1 is overloaded.*--rebalance/);
});
