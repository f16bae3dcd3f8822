import { fstat } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type FileCall, onFileCall } from './file-calls.ts';

/** An app may begin its next write from a timer, so one look without an operation proves nothing. */
const [quietLooks, lookEveryMs] = [3, 2];

/** Some apps save a file at most once a second, and put a further change off until then. */
const deferredMs = 1_500;

let wroteAtMs = Number.NEGATIVE_INFINITY;

/** Call when the app has written a file whole. */
export function recordFileWrite(): void {
  wroteAtMs = performance.now();
}

/** As `untilFilesAreWritten`, but an app that has just written a file first gets the time for a write that it has put off. */
export async function untilDeferredWrites(waitMs: number): Promise<void> {
  await sleep(Math.max(0, wroteAtMs + deferredMs - performance.now()));
  await untilFilesAreWritten(waitMs);
}

const runningCalls = new Set<FileCall>();

/** Call before the app runs. Node runs these functions as jobs of its thread pool, and does not list those among its active resources. */
export function watchFileJobs(): void {
  for (const name of ['readFile', 'writeFile', 'appendFile', 'cp'])
    onFileCall(name, (call) => {
      runningCalls.add(call);
      return () => runningCalls.delete(call);
    });
}

const hasListedOperation = (): boolean =>
  process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq') || name.endsWith('CloseReq'));

const hasFileOperation = (): boolean => runningCalls.size > 0 || hasListedOperation();

/**
 * Resolves when the process has no asynchronous file operation under way, or after `waitMs`. Some apps respond first and save then, and have
 * no listener for a stop signal.
 */
export async function untilFilesAreWritten(waitMs: number): Promise<void> {
  // Node does not promise the names of its operations. If this one does not show, the app's get all of the time.
  fstat(1, () => {});
  if (!hasListedOperation()) return sleep(Math.max(0, waitMs));
  const endsAt = performance.now() + waitMs;
  for (let quiet = 0; quiet < quietLooks && performance.now() < endsAt; quiet = hasFileOperation() ? 0 : quiet + 1)
    await sleep(lookEveryMs);
}
