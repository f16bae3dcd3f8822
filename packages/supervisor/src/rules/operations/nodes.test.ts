import { nodeIdAt } from '@limpet/core';
import { expect, test } from 'vitest';
import { decideRuns, type WorkerState } from './nodes.ts';

/** `-` no process, `…` one that has not connected, `w` waits, `a` runs the app, `r` is ready. */
function workersOf(states: string, versions = ''): readonly WorkerState[] {
  return [...states].flatMap((state, at) => {
    const worker = {
      isConnected: state !== '…',
      runsApp: 'ar'.includes(state),
      readyAt: state === 'r' ? 1 : null,
    } as Partial<WorkerState>;
    const slot = { id: nodeIdAt(at + 1), version: { name: versions[at] ?? 'v1' } };
    return state === '-' ? [] : [{ ...worker, slot } as WorkerState];
  });
}
const running = (states: string, together = false, versions = ''): string =>
  decideRuns(workersOf(states, versions), together)
    .map(({ slot }) => slot.id)
    .join(' ');

test.each([
  ['all wait', 'wwww', 'n1'],
  ['the first has not connected yet', '…www', ''],
  ['the first runs the app', 'awww', ''],
  ['the first has failed', '-www', 'n2'],
  ['the first comes again while the second runs', 'waww', ''],
  ['one is ready', 'rwww', 'n2 n3 n4'],
  ['one is ready and not the first', 'wrw-', 'n1 n3'],
  ['all are ready', 'rrrr', ''],
])('decides which nodes run the app when %s (%s): %s', (_name, states, expected) => {
  expect(running(states)).toBe(expected);
});

test('lets the first node of each version run the app on its own', () => {
  expect(running('rrww', false, '1122')).toBe('n3');
});

test('lets all nodes run the app at once if they start together', () => {
  expect(running('w…ww', true)).toBe('n1 n3 n4');
});
