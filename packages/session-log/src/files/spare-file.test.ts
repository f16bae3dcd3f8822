import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { snapshot } from '@limpet/core';
import { expect, test, vi } from 'vitest';
import { type LogFiles, nodeFiles } from './log-files.ts';
import { logFolder, nextId, TestLogOwner } from './members.test-suite.ts';

const blockBytes = 4_096;
const blocksOf = (bytes: number): number => Math.ceil(bytes / blockBytes);

/** Real files that share a number of free blocks. A deleted file frees its blocks when its last descriptor is closed. */
function createDisk(): { readonly files: LogFiles; free: number } {
  const open = new Map<number, bigint | number>();
  const sizeOf = (path: string): number => (existsSync(path) ? nodeFiles.statSync(path).size : 0);
  const closeSync = (file: number): void => {
    const [inode, { size, nlink }] = [open.get(file), nodeFiles.fstatSync(file)];
    open.delete(file);
    if (nlink === 0 && !open.values().some((other) => other === inode)) disk.free += blocksOf(size);
    nodeFiles.closeSync(file);
  };
  const files: LogFiles = {
    ...nodeFiles,
    statfsSync: () => ({ bsize: blockBytes, blocks: 1_000_000, bavail: disk.free }),
    openSync(path, flags, mode) {
      if (flags === 'w+') disk.free += blocksOf(sizeOf(path));
      const file = nodeFiles.openSync(path, flags, mode);
      open.set(file, Reflect.get(nodeFiles.fstatSync(file), 'ino'));
      return file;
    },
    writeSync(file, buffer, offset, length, position) {
      const blocks = blocksOf(nodeFiles.fstatSync(file).size);
      const fitting = Math.min(length, (blocks + disk.free) * blockBytes - position);
      if (fitting <= 0) throw new Error('ENOSPC: no space left on device');
      disk.free -= Math.max(0, blocksOf(position + fitting) - blocks);
      return nodeFiles.writeSync(file, buffer, offset, fitting, position);
    },
    truncateSync(path, length) {
      disk.free += blocksOf(sizeOf(path)) - blocksOf(length);
      nodeFiles.truncateSync(path, length);
    },
    closeSync,
    close: closeSync,
  };
  const disk = { files, free: 100_000 };
  return disk;
}

/** A worker with signed-in users on a disk that has just become full. The test takes each free block with `disk.free = 0`. */
function startOnFullDisk(users: number, isSynced: boolean) {
  const [folder, disk] = [logFolder(), createDisk()];
  const options = { files: disk.files, sparePath: join(folder, 'spare'), isSynced };
  const start = (name: string): TestLogOwner => new TestLogOwner(join(folder, 'logs'), name, undefined, options);
  const first = start('n1.1');
  const ids = Array.from({ length: users }, nextId);
  for (const id of ids) first.set(id, { user: 'ann' });
  first.log.maintenance.runPeriodicWork();
  disk.free = 0;
  /** Returns how many sign-outs were refused. */
  const signOutAll = ({ log }: TestLogOwner): number =>
    ids.filter((id) => {
      const record = log.load(id);
      disk.free = 0;
      return record === null || !log.write([{ kind: 'whole', record: { ...snapshot(record), deleted: true } }], 'end');
    }).length;
  return { folder, disk, first, start, signOutAll };
}

test('has room for the states of new workers, and then for sign-outs, after a hundred restarts on a disk that stays full', async () => {
  const { folder, disk, first, start, signOutAll } = startOnFullDisk(40, false);
  for (let incarnation = 1; incarnation <= 100; incarnation += 1) {
    const name = `n2.${incarnation}`;
    const worker = start(name);
    worker.log.publish({ released: { term: 1, number: incarnation } });
    disk.free = 0;
    expect(first.log.readOthers(1024 ** 2).states.get(name)?.released.number).toBe(incarnation);
    worker.log.close();
    first.log.maintenance.deleteLog(name);
    await vi.waitUntil(() => !existsSync(join(folder, 'logs', name)), { interval: 1, timeout: 20_000 });
    first.readAllLogs();
    first.log.maintenance.closeEndedLogs(() => true);
    disk.free = 0;
  }
  const last = start('n2.101');
  last.readAllLogs();
  expect(signOutAll(last)).toBe(0);
});

test('has room for thousands of sign-outs beside a synced log', () => {
  const { first, signOutAll } = startOnFullDisk(5_000, true);
  expect(signOutAll(first)).toBe(0);
});

test('keeps room for the state of a new worker when sign-outs have taken all that they may', () => {
  const { disk, first, start, signOutAll } = startOnFullDisk(5_000, false);
  expect(signOutAll(first)).toBeGreaterThan(0);
  disk.free = 0;
  start('n2.1').log.publish({ released: { term: 1, number: 7 } });
  expect(first.log.readOthers(1024 ** 2).states.get('n2.1')?.released.number).toBe(7);
});
