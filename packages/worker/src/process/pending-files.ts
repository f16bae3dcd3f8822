import { setTimeout as sleep } from 'node:timers/promises';

/** An app may begin its next write from a timer, so one look without an operation proves nothing. */
const [quietLooks, lookEveryMs] = [3, 2];

const hasFileOperation = (): boolean =>
  process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq') || name.endsWith('CloseReq'));

/**
 * Resolves when the process has no asynchronous file operation under way, or after `waitMs`. Some apps respond first and save then, and have
 * no listener for a stop signal.
 */
export async function untilFilesAreWritten(waitMs: number): Promise<void> {
  const endsAt = performance.now() + waitMs;
  for (let quiet = 0; quiet < quietLooks && performance.now() < endsAt; quiet = hasFileOperation() ? 0 : quiet + 1)
    await sleep(lookEveryMs);
}
