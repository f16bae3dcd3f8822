import { appendFileSync, mkdtempSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { watchNames } from './folder-watch.ts';

function watchFile() {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-watch-'));
  const [file, onChange] = [join(folder, 'log'), vi.fn()];
  appendFileSync(file, 'first');
  // The kernel's times are too coarse for changes that follow each other as closely as here.
  utimesSync(folder, 0, 0);
  const watch = watchNames([folder], onChange);
  onTestFinished(() => {
    watch.close();
    vi.useRealTimers();
    rmSync(folder, { recursive: true });
  });
  return { file, onChange };
}

test('reports a deleted file', async () => {
  const { file, onChange } = watchFile();
  rmSync(file);
  await vi.waitFor(() => expect(onChange).toHaveBeenCalled(), 10_000);
});

test('reports no write, and a file that is deleted in the pause after one', async () => {
  const { file, onChange } = watchFile();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const write = async (): Promise<void> => {
    appendFileSync(file, 'more');
    while (vi.getTimerCount() === 0) await new Promise(setImmediate);
  };
  await write();
  vi.runOnlyPendingTimers();
  await write();
  rmSync(file);
  expect(onChange).not.toHaveBeenCalled();
  vi.runOnlyPendingTimers();
  expect(onChange).toHaveBeenCalledOnce();
});
