import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { untilFilesAreWritten, watchFileJobs } from './pending-files.ts';

watchFileJobs();

test.each<[string, (file: string) => Promise<unknown>]>([
  ['writeFile', (file) => promisify(fs.writeFile)(file, 'text')],
  ['appendFile', (file) => promisify(fs.appendFile)(file, 'text')],
  ['promises.writeFile', (file) => fs.promises.writeFile(file, 'text')],
  ['promises.appendFile', (file) => fs.promises.appendFile(file, 'text')],
  ['a read before each', async (file) => fs.writeFileSync(file, await fs.promises.readFile(import.meta.filename))],
  ['copyFile', (file) => fs.promises.copyFile(import.meta.filename, file)],
])('waits for a chain of writes that the app has begun: %s', async (_, write) => {
  const folder = fs.mkdtempSync(join(tmpdir(), 'limpet-files-'));
  const saving = (async () => {
    for (let at = 0; at < 300; at += 1) await write(join(folder, String(at)));
  })();
  onTestFinished(() => saving.then(() => fs.rmSync(folder, { recursive: true })));
  await untilFilesAreWritten(60_000);
  expect(fs.readdirSync(folder)).toHaveLength(300);
});

test('does not wait for a call that Node has refused', async () => {
  expect(() => Reflect.apply(fs.writeFile, fs, ['file', 'text'])).toThrow('"cb"');
  expect(() => Reflect.apply(fs.writeFile, fs, ['file', 5, () => {}])).toThrow('"data"');
  await untilFilesAreWritten(Number.POSITIVE_INFINITY);
});

test('waits for all of its time in a Node that has other names for file operations', async () => {
  const spy = vi.spyOn(process, 'getActiveResourcesInfo').mockReturnValue(['FileOperation']);
  onTestFinished(() => spy.mockRestore());
  const lastWrite = vi.fn();
  setTimeout(lastWrite, 200);
  await untilFilesAreWritten(300);
  expect(lastWrite).toHaveBeenCalled();
});
