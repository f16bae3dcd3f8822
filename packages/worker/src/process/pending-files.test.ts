import { mkdtempSync, readdirSync, rmSync, writeFile } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { untilFilesAreWritten } from './pending-files.ts';

test('waits for a chain of writes that the app has begun', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-files-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const save = (left: number): void => writeFile(join(folder, String(left)), 'text', () => left > 1 && save(left - 1));
  save(300);
  await untilFilesAreWritten(60_000);
  expect(readdirSync(folder)).toHaveLength(300);
});

test('waits for all of its time in a Node that has other names for file operations', async () => {
  const spy = vi.spyOn(process, 'getActiveResourcesInfo').mockReturnValue(['FileOperation']);
  onTestFinished(() => spy.mockRestore());
  const lastWrite = vi.fn();
  setTimeout(lastWrite, 200);
  await untilFilesAreWritten(300);
  expect(lastWrite).toHaveBeenCalled();
});
