import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LeaveList } from './leave-list.ts';

/** One push leaves `chosen`, and finds the files `found`. Returns whether the next push leaves a path. */
function pushLeaving(chosen: string, found: readonly string[]): (path: string) => boolean {
  const site = mkdtempSync(join(tmpdir(), 'limpet-leave-'));
  onTestFinished(() => rmSync(site, { recursive: true }));
  const release = join(site, 'release');
  const first = new LeaveList(site, [chosen]);
  expect(found.filter((path) => first.covers(release, path))).toEqual(found);
  first.save();
  return (path) => new LeaveList(site, []).covers(release, path);
}

test('leaves a folder in later pushes too, but not a database or uploads that appear in it', () => {
  const isLeft = pushLeaving('./work/', ['work/a.txt']);
  expect(['work/b.txt', 'work/orders.db', 'work/uploads/a', 'workshop/a.txt'].filter(isLeft)).toEqual(['work/b.txt']);
});

test('goes on leaving a database that the folder had when it was chosen', () => {
  const isLeft = pushLeaving('work', ['work/scratch.db']);
  expect(['work/scratch.db', 'work/orders.db'].filter(isLeft)).toEqual(['work/scratch.db']);
});

test('leaves everything only in the push that asks for it', () => {
  const found = ['notes.txt', 'orders.db'];
  expect(found.filter(pushLeaving('.', found))).toEqual([]);
});
