import { expect, test } from 'vitest';
import { type Capacity, OverloadWatch } from './overload.ts';

/** The messages for one report a second, each of which names the overloaded nodes. */
function messagesOf(reports: readonly (readonly string[])[], capacity: Capacity): readonly string[] {
  const watch = new OverloadWatch();
  return reports.flatMap((nodes, at) => {
    const report = nodes.map((node) => ({ node, refused: 600 }));
    return watch.record(report, capacity, 1_000 * at)?.message ?? [];
  });
}

const both = ['n1', 'n2'];

test('prints one line when an overload begins and one when it ends, also if it pauses', () => {
  expect(messagesOf([[], ['n2'], both, [], both, [], [], [], []], { nodes: 2, processors: 2 })).toEqual([
    'n1 and n2 are overloaded: the app keeps the event loop busy and clients give up, so the excess requests get 503. With --node-requests and a short --queue-timeout, the 503 arrives before clients give up. Every processor has a node already, so only faster pages or more processors can help',
    'the overload of n1 and n2 has ended after 4 s. 3,000 requests were refused',
  ]);
});

test('announces the shortest overload too, and counts the refusals of each overload anew', () => {
  const messages = messagesOf([both, [], [], [], both, [], [], []], { nodes: 2, processors: 2 });
  expect(messages.slice(2)).toEqual([
    expect.stringContaining('n1 and n2 are overloaded'),
    'the overload of n1 and n2 has ended after 1 s. 1,200 requests were refused',
  ]);
});

test('names the remedy that fits the cluster', () => {
  expect(messagesOf([both, both], { nodes: 2, processors: 8 })[0]).toContain('limpet scale 8');
  expect(messagesOf([['n1'], ['n1']], { nodes: 2, processors: 8 })[0]).toMatch(/^n1 is overloaded.*--rebalance/);
});
