import { readdirSync, rmSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { emptyRecord, snapshot } from '@limpet/core';
import { expect, test, vi } from 'vitest';
import { rawId } from './entries.ts';
import { type LogFiles, nodeFiles } from './log-files.ts';
import { logFolder, nextId, TestLogOwner } from './members.test-suite.ts';
import { segmentName } from './segment.ts';

const view = { term: 1, number: 1 };
const firstSegment = (folder: string): string => join(folder, 'n1.1', segmentName(1));

function readerOf(folder: string): TestLogOwner {
  const reader = new TestLogOwner(folder, 'n9.1');
  reader.followAll();
  return reader;
}

/** The file system, without a free descriptor while `isOut` says so. */
const withoutDescriptors = (isOut: () => boolean): LogFiles => ({
  ...nodeFiles,
  openSync(...given) {
    if (isOut()) throw Object.assign(new Error('EMFILE'), { code: 'EMFILE' });
    return nodeFiles.openSync(...given);
  },
});

test('session log: a write of two records is torn in the second: neither counts', () => {
  const folder = logFolder();
  const ids = [nextId(), nextId()];
  new TestLogOwner(folder, 'n1.1').log.write(ids.map((id) => ({ kind: 'whole', record: snapshot(emptyRecord(id)) })));
  expect(readerOf(folder).log.size).toBe(2);
  truncateSync(firstSegment(folder), statSync(firstSegment(folder)).size - 1);
  expect(readerOf(folder).log.size).toBe(0);
});

test('session log: a power cut takes the end of one segment and leaves the next: the session has its last readable version', () => {
  const [folder, id] = [logFolder(), nextId()];
  const writer = new TestLogOwner(folder, 'n1.1', 1_000);
  writer.set(id, { n: 'synced' });
  const { size } = statSync(firstSegment(folder));
  for (let n = 0; n < 6; n += 1) writer.set(id, { n: String(n) });
  truncateSync(firstSegment(folder), size);
  expect(readerOf(folder).get(id)).toEqual({ n: 'synced' });
});

test('session log: out of file descriptors: a writer goes on, and a reader does not take the log for empty', () => {
  const [folder, id] = [logFolder(), nextId()];
  let isOut = false;
  const files = withoutDescriptors(() => isOut);
  const [writer, reader] = [
    new TestLogOwner(folder, 'n1.1', 500, { files }),
    new TestLogOwner(folder, 'n2.1', 500, { files }),
  ];
  writer.set(id, { n: '0' });
  isOut = true;
  for (let n = 1; n <= 10; n += 1) expect(writer.set(id, { n: String(n) })).toBe(true);
  expect([reader.log.follow(1024 ** 2).isAtEnd, reader.log.whyUnread]).toEqual([false, 'EMFILE']);
  isOut = false;
  reader.followAll();
  expect(reader.get(id)).toEqual({ n: '10' });
});

test('session log: its folder is deleted: a follower keeps the sessions, and the state returns when all are rewritten', () => {
  const [folder, ids] = [logFolder(), Array.from({ length: 20 }, nextId)];
  const writer = new TestLogOwner(folder, 'n1.1', 2_000);
  writer.log.publish({ released: view });
  for (const id of ids) writer.set(id, { n: '1' });
  const follower = readerOf(folder);
  const all = ids.map(() => ({ n: '1' }));
  rmSync(folder, { recursive: true });
  writer.log.check();
  expect(follower.log.follow(1024 ** 2).states.size).toBe(0);
  expect(ids.map((id) => follower.get(id))).toEqual(all);
  writer.compactAll();
  for (const reader of [follower, readerOf(folder)]) {
    expect(reader.log.follow(1024 ** 2).states.get('n1.1')?.released).toEqual(view);
    expect(ids.map((id) => reader.get(id))).toEqual(all);
  }
});

test('session log: a follower was stopped while a tombstone came and went: the session does not return', () => {
  const [folder, id, other] = [logFolder(), nextId(), nextId()];
  const writer = new TestLogOwner(folder, 'n1.1', 1_000);
  const fill = () => Array.from({ length: 40 }, () => writer.set(other, { n: 'x'.repeat(500) }));
  writer.set(id, { user: 'ann' });
  const follower = readerOf(folder);
  fill();
  writer.set(id, {}, 1_000, { destroy: true });
  writer.log.forget(rawId(id));
  fill();
  writer.compactAll();
  follower.followAll();
  expect([follower.log.find(id), follower.log.damaged]).toEqual([null, 0]);
});

test('session log: synced: compaction deletes a segment only after the sync of what replaces it', async () => {
  const [folder, id] = [logFolder(), nextId()];
  const writer = new TestLogOwner(folder, 'n1.1', 1_000, { isSynced: true });
  for (let n = 0; n < 40; n += 1) writer.set(id, { n: 'x'.repeat(500) });
  writer.compactAll();
  expect(readdirSync(join(folder, 'n1.1'))).toContain(segmentName(1));
  await vi.waitFor(() => expect(readdirSync(join(folder, 'n1.1'))).not.toContain(segmentName(1)), 20_000);
});
