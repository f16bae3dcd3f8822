import { expect, onTestFinished, test, vi } from 'vitest';
import { ProgressLine } from './screen.ts';

test('appears after a second, counts within the width, and is erased at the end', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const written: string[] = [];
  const line = new ProgressLine(
    (text) => written.push(text),
    () => 13,
  );
  line.set('quick');
  vi.advanceTimersByTime(900);
  line.set('saving sessions');
  vi.advanceTimersByTime(2_000);
  line.set(null);
  vi.advanceTimersByTime(5_000);
  expect(written).toEqual(['\r\x1b[Ksaving … 1 s', '\r\x1b[Ksaving … 2 s', '\r\x1b[K']);
});
