import { statSync, truncateSync } from 'node:fs';
import { afterAll, expect, test, vi } from 'vitest';
import { SiteFolder } from '../../testing/site-folder.ts';
import { arrivals } from '../connection/arrivals.ts';
import { FileReader } from './file-reader.ts';

/** The reads of the slow disk that have not returned, and whether one of them has blocked the event loop. */
const disk = vi.hoisted(() => ({ pending: [] as (() => void)[], hasBlocked: false, slowBytes: 2 ** 21 }));

vi.mock(import('node:fs'), async (importOriginal) => {
  const fs = await importOriginal();
  const { promisify } = await import('node:util');
  const isSlow = (fd: number): boolean => fs.fstatSync(fd).size >= disk.slowBytes;
  const read = async (fd: number, buffer: Buffer, at: number, length: number, position: number) => {
    if (isSlow(fd)) await new Promise<void>((resolve) => disk.pending.push(resolve));
    return await promisify(fs.read)(fd, buffer, at, length, position);
  };
  const readSync = (fd: number, buffer: Buffer, at: number, length: number, position: number): number => {
    disk.hasBlocked ||= isSlow(fd);
    return fs.readSync(fd, buffer, at, length, position);
  };
  return { ...fs, read: Object.assign(() => {}, { [promisify.custom]: read }), readSync } as unknown as typeof fs;
});

const site = new SiteFolder().put({ 'large.zip': '', 'page.html': 'page' });
afterAll(() => site.close());

async function readFirst(name: string, readAtMs: number): Promise<number> {
  const stats = statSync(site.at(name));
  const reader = new FileReader({ realPath: site.at(name), stats, readAtMs });
  let bytes = 0;
  await reader.read(0, stats.size, ({ length }) => {
    bytes = length;
  });
  reader.close();
  return bytes;
}

test('large files on a slow disk block neither the event loop nor the reads of small files', async () => {
  truncateSync(site.at('large.zip'), disk.slowBytes);
  const downloads = Array.from({ length: 8 }, () => readFirst('large.zip', performance.now()));
  expect(await readFirst('page.html', Number.NEGATIVE_INFINITY)).toBe(4);
  expect([disk.pending.length, disk.hasBlocked]).toEqual([2, false]);
  for (const download of downloads) {
    await vi.waitFor(() => expect(disk.pending).not.toEqual([]), { interval: 1 });
    disk.pending.shift()?.();
    expect(await download).toBe(65_536);
  }
});

test('a large file is not read while new connections are waiting, and a small one is', async () => {
  const { promise: passed, resolve: pass } = Promise.withResolvers<void>();
  using _waiting = vi.spyOn(arrivals, 'passed', 'get').mockReturnValue(passed);
  truncateSync(site.at('large.zip'), disk.slowBytes);
  const download = readFirst('large.zip', performance.now());
  expect(await readFirst('page.html', Number.NEGATIVE_INFINITY)).toBe(4);
  expect(disk.pending).toEqual([]);
  pass();
  await vi.waitFor(() => expect(disk.pending).not.toEqual([]), { interval: 1 });
  disk.pending.shift()?.();
  expect(await download).toBe(65_536);
});
