import { randomBytes } from 'node:crypto';
import {
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { emptyRecord, reserveShare, snapshot } from '@limpet/core';
import { describe, expect, test, vi } from 'vitest';
import { rawId } from './entries.ts';
import { type LogFiles, nodeFiles } from './log-files.ts';
import { logFolder, nextId, TestLogOwner } from './members.test-suite.ts';
import { segmentName } from './segments.ts';
import type { SessionLogOptions } from './session-log.ts';

const view = { term: 1, number: 1 };
const firstSegment = (folder: string): string => join(folder, 'n1.1', segmentName(1));

function readerOf(folder: string): TestLogOwner {
  const reader = new TestLogOwner(folder, 'n9.1');
  reader.readAllLogs();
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

test('ignores both records of a write that is torn in the second', () => {
  const folder = logFolder();
  const ids = [nextId(), nextId()];
  new TestLogOwner(folder, 'n1.1').log.write(ids.map((id) => ({ kind: 'whole', record: snapshot(emptyRecord(id)) })));
  expect(readerOf(folder).log.size).toBe(2);
  truncateSync(firstSegment(folder), statSync(firstSegment(folder)).size - 1);
  expect(readerOf(folder).log.size).toBe(0);
});

test('cuts a torn write off its segment before it starts the next, if the first cut has failed', () => {
  const [folder, id] = [logFolder(), nextId()];
  let isBroken = false;
  const failure = Object.assign(new Error('EIO'), { code: 'EIO' });
  const files: LogFiles = {
    ...nodeFiles,
    writeSync(file, bytes, from, length, at) {
      if (isBroken && from > 0) throw failure;
      return nodeFiles.writeSync(file, bytes, from, isBroken ? length - 1 : length, at);
    },
    ftruncateSync(...given) {
      if (isBroken) throw failure;
      nodeFiles.ftruncateSync(...given);
    },
  };
  const writer = new TestLogOwner(folder, 'n1.1', 2_000, { files });
  writer.set(id, { n: '1' });
  const { size } = statSync(firstSegment(folder));
  isBroken = true;
  expect(writer.set(id, { n: '2' })).toBe(false);
  expect(statSync(firstSegment(folder)).size).toBeGreaterThan(size);
  isBroken = false;
  expect(writer.set(id, { large: 'x'.repeat(2_000) })).toBe(true);
  expect(writer.log.find(id)?.segment).toBeGreaterThan(1);
  const reader = readerOf(folder);
  expect([reader.get(id)?.n, reader.log.damaged, statSync(firstSegment(folder)).size]).toEqual(['1', 0, size]);
});

test('serves the last readable version when a power cut takes the end of one segment and leaves the next', () => {
  const [folder, id] = [logFolder(), nextId()];
  const writer = new TestLogOwner(folder, 'n1.1', 600);
  writer.set(id, { n: 'synced' });
  const { size } = statSync(firstSegment(folder));
  for (let n = 0; n < 4; n += 1) writer.set(id, { n: String(n) });
  expect(writer.log.find(id)).toMatchObject({ base: 1, segment: 3 });
  truncateSync(firstSegment(folder), size);
  expect(readerOf(folder).get(id)).toEqual({ n: 'synced' });
});

test('keeps writing without free file descriptors, and does not take a log for empty', () => {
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
  expect([reader.log.readOthers(1024 ** 2).isAtEnd, reader.log.readFailure]).toEqual([false, 'EMFILE']);
  isOut = false;
  reader.readAllLogs();
  expect(reader.get(id)).toEqual({ n: '10' });
});

test('lets no segment outgrow the reserve while file descriptors are lacking', () => {
  const [folder, id, bytesMax] = [logFolder(), nextId(), 1024 ** 2];
  let isOut = false;
  const writer = new TestLogOwner(folder, 'n1.1', 500, { files: withoutDescriptors(() => isOut), bytesMax });
  writer.set(id, { n: '0' });
  isOut = true;
  while (writer.set(nextId(), { n: 'x'.repeat(1_000) }));
  expect(statSync(firstSegment(folder)).size).toBeLessThan(reserveShare * bytesMax);
  expect(writer.log.writeFailure).toBe('EMFILE');
  isOut = false;
  expect(writer.set(id, { n: '1' })).toBe(true);
});

test('frees the deleted files of a living worker although there is no room to restore those of a dead one', () => {
  const folder = logFolder();
  const [dead, living] = [new TestLogOwner(folder, 'n1.1'), new TestLogOwner(folder, 'n2.1')];
  for (const writer of [dead, living]) writer.set(nextId(), { n: '1' });
  const opened: string[] = [];
  const files: LogFiles = {
    ...nodeFiles,
    statfsSync: (path) => ({ ...nodeFiles.statfsSync(path), bavail: 0 }),
    openSync(path, ...rest) {
      opened.push(path);
      return nodeFiles.openSync(path, ...rest);
    },
  };
  const follower = new TestLogOwner(folder, 'n3.1', undefined, { files });
  follower.readAllLogs();
  rmSync(folder, { recursive: true });
  living.log.maintenance.runPeriodicWork();
  opened.length = 0;
  follower.log.maintenance.runPeriodicWork((name) => name === 'n1.1');
  expect(follower.log.readFailure).toContain('no room to restore');
  expect(opened).toContain(join(folder, 'n2.1', segmentName(1)));
});

describe('a session log whose files are deleted', () => {
  /** A log of several segments in which every session has two records, and a follower that has read it. */
  function deletedLog(more: Partial<SessionLogOptions> = {}) {
    const [folder, ids] = [logFolder(), Array.from({ length: 20 }, nextId)];
    const writer = new TestLogOwner(folder, 'n1.1', 2_000);
    writer.log.publish({ released: view });
    for (const n of ['1', '2']) for (const id of ids) writer.set(id, { n });
    const follower = new TestLogOwner(folder, 'n2.1', 2_000, more);
    follower.readAllLogs();
    rmSync(folder, { recursive: true });
    const isWhole = (reader: TestLogOwner) => ids.every((id) => reader.get(id)?.n === '2');
    return { folder, ids, writer, follower, isWhole };
  }

  test('is restored by its writer, whose later records still reach a follower', () => {
    const { folder, writer, follower, isWhole } = deletedLog();
    expect([writer.log.maintenance.isRestoreDue, isWhole(follower)]).toEqual([true, true]);
    writer.log.maintenance.runPeriodicWork();
    const later = nextId();
    writer.set(later, { n: 'later' });
    for (const reader of [follower, readerOf(folder)]) {
      expect(reader.log.readOthers(1024 ** 2).states.get('n1.1')?.released).toEqual(view);
      expect([isWhole(reader), reader.get(later), reader.log.damaged]).toEqual([true, { n: 'later' }, 0]);
    }
    expect(writer.log.maintenance.isRestoreDue).toBe(false);
  });

  test('is restored by a follower once its writer has ended, and not before', () => {
    const { folder, follower, isWhole } = deletedLog();
    follower.log.maintenance.runPeriodicWork(() => false);
    expect(readerOf(folder).log.size).toBe(0);
    follower.log.maintenance.runPeriodicWork(() => true);
    const reader = readerOf(folder);
    expect([isWhole(reader), reader.log.readOthers(1).states.get('n1.1')?.released]).toEqual([true, view]);
  });

  test('is not restored after it was deleted on purpose', () => {
    const { folder, follower } = deletedLog();
    follower.log.maintenance.deleteLog('n1.1');
    follower.log.maintenance.runPeriodicWork(() => true);
    expect(readerOf(folder).log.size).toBe(0);
  });

  test('keeps a follower from releasing a view until there is room to restore it', () => {
    let bavail = 0;
    const statfsSync = () => ({ bsize: 1, blocks: 2 ** 30, bavail });
    const { folder, follower, isWhole } = deletedLog({ files: { ...nodeFiles, statfsSync } });
    const releasedView = () => {
      follower.log.maintenance.runPeriodicWork(() => true);
      return readerOf(folder).log.readOthers(1).states.get('n2.1')?.released;
    };
    follower.log.publish({ released: view });
    expect([releasedView(), follower.log.readFailure]).toEqual([undefined, expect.stringContaining('ENOSPC')]);
    bavail = 2 ** 29;
    expect([releasedView(), isWhole(readerOf(folder))]).toEqual([view, true]);
  });

  test('frees the deleted files once a follower has switched to the restored ones', () => {
    const open = new Set<number>();
    const files: LogFiles = {
      ...nodeFiles,
      openSync: (...given) => [...open.add(nodeFiles.openSync(...given))].at(-1) ?? -1,
      closeSync: (file) => open.delete(file) && nodeFiles.closeSync(file),
    };
    const { writer, follower } = deletedLog({ files });
    const links = () => [...new Set([...open].map((file) => nodeFiles.fstatSync(file).nlink))];
    writer.log.maintenance.runPeriodicWork();
    expect(links()).toEqual([0]);
    follower.readAllLogs();
    follower.log.maintenance.runPeriodicWork();
    expect(links()).toEqual([1]);
  });

  test('keeps a follower looking for the restored files until it has switched to them', () => {
    const { writer, follower } = deletedLog();
    follower.log.maintenance.restore();
    expect([follower.log.maintenance.isRestoring, follower.log.maintenance.isRestoreDue]).toEqual([true, false]);
    writer.log.maintenance.restore();
    follower.log.maintenance.restore();
    expect(follower.log.maintenance.isRestoring).toBe(false);
  });

  test('is read again by a reader that has passed a missing segment', () => {
    const { folder, writer, isWhole } = deletedLog();
    writer.log.maintenance.runPeriodicWork();
    rmSync(firstSegment(folder));
    const reader = readerOf(folder);
    writer.log.maintenance.runPeriodicWork();
    reader.readAllLogs();
    expect([isWhole(reader), reader.log.damaged]).toEqual([true, 0]);
  });
});

describe('a segment whose start is damaged', () => {
  function damage(path: string, bytes: Buffer): void {
    const whole = readFileSync(path);
    bytes.copy(whole);
    writeFileSync(path, whole);
  }

  test.each([
    ['zeros', Buffer.alloc(4_096)],
    ['ones', Buffer.alloc(4_096, 0xff)],
    ['random bytes', randomBytes(4_096)],
  ])('loses only the records under 4 KB of %s, also with a torn end', (_, bytes) => {
    const [folder, ids] = [logFolder(), Array.from({ length: 100 }, nextId)];
    const writer = new TestLogOwner(folder, 'n1.1');
    const starts = ids.map((id) => {
      const start = writer.log.sizes.log;
      writer.set(id, { n: 'x'.repeat(200) });
      return start;
    });
    damage(firstSegment(folder), bytes);
    truncateSync(firstSegment(folder), writer.log.sizes.log - 1);
    const reader = readerOf(folder);
    expect(ids.map((id) => reader.get(id) !== null)).toEqual(starts.map((start, at) => start >= 4_096 && at < 99));
  });

  test('does not take records inside the data of a session for its own', () => {
    const [other, forged] = [logFolder(), [nextId(), nextId(), nextId()]];
    const forger = new TestLogOwner(other, 'n1.1');
    for (const id of forged) forger.set(id, { role: 'admin' });
    const change = { set: new Map([['upload', readFileSync(firstSegment(other))]]), remove: [] };
    const [folder, id] = [logFolder(), nextId()];
    const writer = new TestLogOwner(folder, 'n1.1');
    writer.set(nextId(), {}, 1_000, { change });
    writer.set(id, { n: '1' });
    damage(firstSegment(folder), Buffer.alloc(64));
    const reader = readerOf(folder);
    expect([reader.log.size, reader.get(id)]).toEqual([1, { n: '1' }]);
  });
});

test('does not revive a session whose tombstone came and went while a follower was stopped', () => {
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
  follower.readAllLogs();
  expect([follower.log.find(id), follower.log.damaged]).toEqual([null, 0]);
});

test('deletes a segment of a synced log only after its replacement is on disk', async () => {
  const [folder, id] = [logFolder(), nextId()];
  const writer = new TestLogOwner(folder, 'n1.1', 1_000, { isSynced: true });
  for (let n = 0; n < 40; n += 1) writer.set(id, { n: 'x'.repeat(500) });
  writer.compactAll();
  expect(readdirSync(join(folder, 'n1.1'))).toContain(segmentName(1));
  await vi.waitFor(() => expect(readdirSync(join(folder, 'n1.1'))).not.toContain(segmentName(1)), 20_000);
});

test.each(['load', 'idOf'])(
  'drops and counts a session whose record %s finds damaged, and keeps the others',
  (call) => {
    const [folder, kept, lost] = [logFolder(), nextId(), nextId()];
    const writer = new TestLogOwner(folder, 'n1.1');
    writer.set(kept, { n: '1' });
    const { size } = statSync(firstSegment(folder));
    writer.set(lost, { n: '2' });
    const reader = readerOf(folder);
    writeFileSync(firstSegment(folder), readFileSync(firstSegment(folder)).fill(255, size));
    expect(call === 'load' ? reader.log.load(lost) : reader.log.idOf(rawId(lost))).toBeNull();
    expect([reader.log.damaged, reader.log.size, reader.get(kept)]).toEqual([1, 1, { n: '1' }]);
  },
);

test('reports a failed sync, and tries the same segment again until it succeeds', async () => {
  const folder = logFolder();
  const writer = new TestLogOwner(folder, 'n1.1');
  writer.set(nextId(), { n: '1' });
  const [path, aside] = [firstSegment(folder), join(folder, 'aside')];
  renameSync(path, aside);
  // Not even root can open a link to itself.
  symlinkSync(path, path);
  for (let attempt = 0; attempt < 2; attempt += 1) await expect(writer.log.sync()).rejects.toThrow('ELOOP');
  expect(writer.log.writeFailure).toContain('ELOOP');
  renameSync(aside, path);
  await writer.log.sync();
  expect(writer.log.writeFailure).toBeNull();
});
