import { currentRuntime } from './runtime.ts';

/**
 * Resolves with true at one node of all machines that share a Redis. Call it in every node when the job is due:
 *
 *     if (await claimJob('reports')) await sendReports();
 *
 * The machine that got true keeps the job for `holdMs`, and may claim it again; the others get false for that long. So `holdMs` has to
 * cover the time between the machines' calls: the difference of their clocks for a schedule, and the whole period for an interval.
 * While Redis is unavailable, it logs that and resolves with false. With another store it is true where `NODE_APP_INSTANCE` is 0.
 */
export async function claimJob(name: string, { holdMs = 60_000 }: { readonly holdMs?: number } = {}): Promise<boolean> {
  if (typeof name !== 'string' || name === '') throw new TypeError('claimJob: the name of a job must be a string');
  if (typeof holdMs !== 'number' || !(holdMs >= 1 && holdMs <= 2 ** 40))
    throw new RangeError('claimJob: holdMs must be a number of milliseconds, from 1 to 2 ** 40');
  if ((process.env.NODE_APP_INSTANCE ?? '0') !== '0') return false;
  try {
    return (await currentRuntime()?.claimJob?.(name, holdMs)) ?? true;
  } catch (error) {
    // Timers call it, where a rejection would end the worker.
    process.stderr.write(`limpet: the job ${JSON.stringify(name)} does not run here, because Redis fails: ${error}\n`);
    return false;
  }
}
