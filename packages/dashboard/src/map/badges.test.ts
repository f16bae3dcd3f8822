import type { DeathReport, Happening } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { deathOf, nodeOf, snapshotOf } from '../../testing/snapshots.ts';
import { badgesOf, gainsShownMs } from './badges.ts';

const now = snapshotOf([]).at;

/** The badges of five nodes, of which those with a death are down. */
function countsOf(happenings: readonly Happening[], lastDeaths: readonly DeathReport[] = []): object {
  const isDead = (id: string): boolean => lastDeaths.some(({ node }) => node === id);
  const snapshot = snapshotOf(
    ['n1', 'n2', 'n3', 'n4', 'n5'].map((id) => nodeOf(id, isDead(id) ? { health: 'dead' } : {})),
  );
  const badges = badgesOf({ ...snapshot, status: { ...snapshot.status, lastDeaths } }, happenings, null);
  return Object.fromEntries(badges?.counts ?? []);
}

const move = (kind: Happening['kind'], agoMs: number, gained: Record<string, number>): Happening => ({
  ...{ id: 1, node: null, text: '' },
  ...{ kind, at: now - agoMs, gained },
});

test('adds up the joins of a scale, but not the drain or the return before them, and shows them for a while', () => {
  const joins = [move('join', 2_000, { n1: -9, n4: 9 }), move('join', 1_000, { n1: -5, n4: -2, n5: 7 })];
  expect(countsOf([move('drain', 3_000, { n1: 8, n4: -8 }), ...joins])).toEqual({ n1: -14, n4: 7, n5: 7 });
  const scale = { id: 1, at: now - 2_500, kind: 'scale', node: null, text: '' } as const;
  expect(countsOf([move('join', 3_000, { n1: 8, n4: -8 }), scale, ...joins])).toEqual({ n1: -14, n4: 7, n5: 7 });
  expect(countsOf([move('join', gainsShownMs + 1, { n1: -9, n4: 9 })])).toEqual({});
});

test('shows a takeover in place of an earlier move, and puts no badge on a dead node', () => {
  const deaths = [deathOf('n1', { took: { n2: 242, n3: 5 } }), deathOf('n2', { took: { n3: 250 } })];
  expect(countsOf([move('join', 2_000, { n3: -9, n4: 9 })], deaths)).toEqual({ n3: 255 });
  expect(countsOf([move('join', 0, { n2: -1, n3: -9, n4: 10 })], deaths)).toEqual({ n3: -9, n4: 10 });
});
