import { describe, expect, test } from 'vitest';
import { planClientConnections, planNodeConnections, planUpstreamConnections } from './open-files.ts';

describe('the connection limits', () => {
  test.each([
    // ulimit -n, --connections, balancers: clients, to all nodes, to one node
    [1_024, 10_000, 1, 448, 448, 768],
    [1_024, 100, 2, 100, 796, 384],
    [20_000, 10_000, 1, 10_000, 9_872, 15_000],
    [20_000, 11_500, 1, 11_500, 8_372, 15_000],
    [1_048_576, 10_000, 4, 10_000, 1_038_448, 196_608],
  ])(
    'divide %i open files, --connections %i and %i balancers into %i, %i and %i',
    (files, wanted, balancers, ...expected) => {
      const clients = planClientConnections(wanted, files);
      expect([clients, planUpstreamConnections(clients, files), planNodeConnections(balancers, files)]).toEqual(
        expected,
      );
      expect(clients + planUpstreamConnections(clients, files)).toBeLessThan(files);
    },
  );

  test('follow --connections alone when the limit of open files is unknown', () => {
    const unknown = Number.POSITIVE_INFINITY;
    expect(planClientConnections(10_000, unknown)).toBe(10_000);
    expect([planUpstreamConnections(10_000, unknown), planNodeConnections(2, unknown)]).toEqual([unknown, unknown]);
  });
});
