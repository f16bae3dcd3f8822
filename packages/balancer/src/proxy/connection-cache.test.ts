import { createRank, formatSessionId, nodeIdAt, sipKey } from '@limpet/core';
import { expect, onTestFinished, test } from 'vitest';
import { TestCluster } from '../../testing/harness.ts';
import { planRoutes } from '../rules/route.ts';
import { ConnectionCache } from './connection-cache.ts';

const key = sipKey(new Uint8Array(16).fill(1));
const idAt = (place: number) =>
  formatSessionId({ versionSlot: 0, placement: new Uint8Array(5).fill(place), random: new Uint8Array(16) }, key);

test("verifies a connection's cookie once, and again when the header or the keys change", () => {
  const cache = new ConnectionCache();
  const names = { cookieName: 'J', headerName: 'x-id', macKeys: [key] };
  const head = { cookie: `J=${idAt(1)}`, sessionHeader: undefined };
  expect(cache.sessionsOf(head, names)).toBe(cache.sessionsOf({ ...head }, names));
  expect(cache.sessionsOf({ ...head, sessionHeader: idAt(2) }, names)).toEqual([idAt(2)]);
  expect(cache.sessionsOf(head, names)).toEqual([idAt(1)]);
  expect(cache.sessionsOf(head, { ...names, macKeys: [sipKey(new Uint8Array(16))] })).toEqual([]);
});

test('computes the primary again for another view or another session', () => {
  const cluster = new TestCluster({ nodes: 2 });
  onTestFinished(() => cluster.close());
  const tableOf = (...nodes: number[]) => planRoutes({ ...cluster.view, ring: nodes.map(nodeIdAt) }, createRank(key));
  const cache = new ConnectionCache();
  expect([1, 2].map((node) => cache.primaryOf(idAt(1), tableOf(node))?.id)).toEqual(['n1', 'n2']);
  const both = tableOf(1, 2);
  expect(new Set(Array.from({ length: 16 }, (_, place) => cache.primaryOf(idAt(place), both))).size).toBe(2);
});
