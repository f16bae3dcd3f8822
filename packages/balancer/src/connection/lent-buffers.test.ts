import { afterEach, expect, test, vi } from 'vitest';
import { BufferLender, type ByteSink, lentBytes } from './lent-buffers.ts';

afterEach(() => vi.useRealTimers());

/** Completes no write by itself. */
class HeldSink implements ByteSink {
  destroyed = false;
  readonly writes: { readonly bytes: Buffer; readonly written: Parameters<ByteSink['write']>[1] }[] = [];

  write(bytes: Buffer, written?: (error?: Error | null) => void): boolean {
    this.writes.push({ bytes, written });
    return true;
  }
}

/** Writes one whole buffer, in two halves. */
function lend(lender: BufferLender, text: string): HeldSink {
  const sink = new HeldSink();
  lender.write(sink, Buffer.alloc(lentBytes, text), () => {}, lentBytes / 2);
  return sink;
}

const complete = ({ writes }: HeldSink, error?: Error): void => {
  for (const { written } of writes) written?.(error);
};
const memoryOf = ({ writes }: HeldSink) => writes[0]?.bytes.buffer;

test.each<[string, boolean, (sink: HeldSink) => void]>([
  ['whose writes have completed', true, complete],
  ['of which only a part is written', false, ({ writes }) => writes[0]?.written?.()],
  ['whose write has failed', false, (sink) => complete(sink, new Error('EPIPE'))],
  ['whose stream was destroyed during the write', false, (sink) => complete(Object.assign(sink, { destroyed: true }))],
])('decides whether to lend a buffer again %s: %s', (_, isLentAgain, end) => {
  const lender = new BufferLender();
  const first = lend(lender, 'a');
  end(first);
  expect(memoryOf(lend(lender, 'b')) === memoryOf(first)).toBe(isLentAgain);
});

test('keeps its free buffers while it lends, and drops them when it is quiet', () => {
  vi.useFakeTimers();
  const lender = new BufferLender();
  const first = lend(lender, 'a');
  complete(first);
  for (let second = 0; second < 30; second += 1) {
    vi.advanceTimersByTime(1_000);
    const next = lend(lender, 'b');
    expect(memoryOf(next) === memoryOf(first)).toBe(true);
    complete(next);
  }
  vi.advanceTimersByTime(10_000);
  expect(vi.getTimerCount()).toBe(0);
  expect(memoryOf(lend(lender, 'c')) === memoryOf(first)).toBe(false);
});
