import { expect, test } from 'vitest';
import type { Status } from '../status.ts';
import { MemoryLimit, type MemorySample } from './memory-limit.ts';
import { mayRestartNode } from './memory-watch.ts';

const serving = { incarnation: 1, health: 'alive', mode: 'ready', leaving: false, startMemoryBytes: 50 } as const;
const nodes = (...sizes: readonly number[]) =>
  sizes.map((memoryBytes, index) => ({ ...serving, id: `n${index + 1}`, memoryBytes }));

/** The steps for ten equal samples of one node. */
const stepsOf = (limit: MemoryLimit, node: Partial<MemorySample> & { memoryBytes: number }) =>
  Array.from({ length: 10 }, () => limit.step([{ ...serving, id: 'n1', ...node }], () => true)?.kind ?? []).flat();

test('restarts only the largest node after three samples above the limit', () => {
  const limit = new MemoryLimit(100);
  expect(limit.step(nodes(90, 120, 150), () => true)).toBeNull();
  expect(limit.step(nodes(90, 120, 150), () => true)).toBeNull();
  expect(limit.step(nodes(90, 120, 150), () => true)).toEqual({ kind: 'restart', id: 'n3', bytes: 150 });
  expect(limit.step(nodes(90, 120, 0), () => false)).toBeNull();
  expect(limit.step(nodes(90, 120, 50), () => true)).toEqual({ kind: 'restart', id: 'n2', bytes: 120 });
});

test('ignores a peak that garbage collection frees', () => {
  const limit = new MemoryLimit(100);
  for (let at = 0; at < 20; at += 1) expect(limit.step(nodes(at % 3 === 0 ? 80 : 130), () => true)).toBeNull();
});

test('restarts each process that has grown beyond the limit, even before the first sample', () => {
  const limit = new MemoryLimit(100);
  for (const incarnation of [1, 2, 3]) expect(stepsOf(limit, { incarnation, memoryBytes: 130 })[0]).toBe('restart');
});

test('spares a process that is above the limit from its start, and reports it once, until it has been below', () => {
  const limit = new MemoryLimit(100);
  const startMemoryBytes = 120;
  expect(stepsOf(limit, { startMemoryBytes, memoryBytes: 130 })).toEqual(['spare']);
  expect(stepsOf(limit, { startMemoryBytes, memoryBytes: 90 })).toEqual([]);
  expect(stepsOf(limit, { startMemoryBytes, memoryBytes: 130 })[0]).toBe('restart');
});

test('restarts a spared process at twice its size at the start, doubles that bound once, and says so in the status', () => {
  const mib = 1024 ** 2;
  const limit = new MemoryLimit(60 * mib);
  for (const [incarnation, bound] of [136, 274, 274].entries()) {
    const grow = (size: number) => stepsOf(limit, { incarnation, startMemoryBytes: 68 * mib, memoryBytes: size * mib });
    expect(limit.findWarning('n1', incarnation)).toBeNull();
    expect([grow(70), grow(bound)]).toEqual([['spare'], []]);
    expect(limit.findWarning('n1', incarnation)).toMatch(new RegExp(`--max-memory 60m .* only above ${bound} MiB`));
    expect(grow(bound + 1)[0]).toBe('restart');
  }
});

test('restarts a job only once that passes the limit in the course of each start', () => {
  const limit = new MemoryLimit(200);
  const sizes = [50, 150, 250, 350, 449, 449, 449];
  const start = (incarnation: number) =>
    sizes.flatMap(
      (memoryBytes) =>
        limit.step([{ id: 'n1', incarnation, memoryBytes, mayBeStarting: true }], () => true)?.kind ?? [],
    );
  expect([start(1), start(2)]).toEqual([['restart'], ['spare']]);
  expect(stepsOf(limit, { incarnation: 2, memoryBytes: 800 })).toEqual([]);
  expect(stepsOf(limit, { incarnation: 2, memoryBytes: 900 })[0]).toBe('restart');
});

test.each([
  ['drained', { health: 'dead', mode: 'drain' }, true],
  ['given up', { health: 'dead', givenUp: true }, true],
  ['starting', { health: 'starting' }, false],
])('decides whether the last serving node may restart while the other is %s', (_, other, expected) => {
  const status = { settled: true, restarts: [], nodes: [serving, { ...serving, ...other }] };
  expect(mayRestartNode(status as unknown as Status)).toBe(expected);
});
