import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { defaultPlacementRules, nodeIdAt, type SessionFamily, type SessionPin, type View } from '@limpet/core';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { formatViews, readViews, ViewHistory } from './view-history.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-view-file-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const ring = [nodeIdAt(1)];
const exceptionAt = (at: number): SessionPin => ({
  family: `user${at}` as SessionFamily,
  arm: 0,
  node: null,
  since: at,
});
const viewWith = (number: number, now: readonly SessionPin[], next: readonly SessionPin[] | null): View => ({
  term: 1,
  number,
  ring,
  leaving: [],
  members: {},
  copies: 2,
  keyId: 1,
  hashVersion: 1,
  homing: { ...defaultPlacementRules, exceptions: now },
  ...(next && { nextHoming: { ...defaultPlacementRules, exceptions: next } }),
});

test('reads every view back with its pins, whatever changed between them', async () => {
  const pool = Array.from({ length: 6 }, (_, at) => exceptionAt(at));
  const lists = fc.array(fc.shuffledSubarray(pool), { minLength: 1, maxLength: 8 });
  const path = join(folder, 'views.json');
  await fc.assert(
    fc.property(lists, (changes) => {
      const entries = changes.map((now, at) => ({ view: viewWith(at, now, changes[at + 1] ?? null), deaths: [] }));
      writeFileSync(path, formatViews({ term: 1, entries }));
      expect(readViews(path)).toEqual({ term: 1, entries });
    }),
    { numRuns: 200 },
  );
});

test('writes unchanged pins once', () => {
  const path = join(folder, 'views.json');
  const many = Array.from({ length: 1_000 }, (_, at) => exceptionAt(at));
  const sizeOf = (count: number): number => {
    const entries = Array.from({ length: count }, (_, at) => ({ view: viewWith(at, many, null), deaths: [] }));
    writeFileSync(path, formatViews({ term: 1, entries }));
    return readFileSync(path).length;
  };
  expect(sizeOf(32)).toBeLessThan(1.2 * sizeOf(1));
});

test('uses a complete draft after a kill, and ignores a partial one', () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-draft-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'views.json');
  const views = new ViewHistory(file);
  for (const number of [1, 2, 3]) views.persist({ term: 1, number } as View, []);
  expect(new ViewHistory(file).newest?.number).toBe(3);
  writeFileSync(`${file}.new`, '{"format":');
  expect(new ViewHistory(file).newest?.number).toBe(2);
});
