import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { SimPart } from './options.ts';
import { addTotals, emptyTotals, type SeedTotals } from './totals.ts';

export interface SeedBatch {
  readonly first: number;
  readonly seeds: number;
  readonly ticks: number;
  readonly jobs: number;
  readonly keepsLog: boolean;
  readonly only: SimPart | null;
  readonly progress: (tally: SeedTotals) => void;
}

/** A whole seed fits into the young generation, so hardly any of its objects is ever copied. */
const execArgv = [
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--no-allocation-site-pretenuring',
  '--single-threaded-gc',
];
const childPath = fileURLToPath(new URL('./child.js', import.meta.url));

/** Plays seeds in processes of their own, and sums up what they tell. */
export async function playSeeds(play: SeedBatch): Promise<SeedTotals> {
  const total = emptyTotals();
  const jobs = Array.from({ length: Math.min(play.jobs, play.seeds) }, (_, job) => playJob(play, job, total));
  await Promise.all(jobs);
  total.failures.sort((a, b) => a.seed - b.seed);
  return total;
}

function playJob(play: SeedBatch, job: number, total: SeedTotals): Promise<void> {
  const { first, seeds, ticks, jobs, keepsLog } = play;
  const given = [first + job, seeds - job, jobs, ticks, Number(keepsLog), play.only];
  const child = fork(childPath, given.map(String), { execArgv, stdio: ['ignore', 'inherit', 'pipe', 'ipc'] });
  let complaint = '';
  child.stderr?.on('data', (chunk: Buffer) => {
    complaint += chunk.toString();
  });
  child.on('message', (tally) => {
    addTotals(total, tally as SeedTotals);
    play.progress(total);
  });
  return new Promise((resolve, reject) => {
    child.once('exit', (code, signal) => {
      if (code === 0) resolve();
      else reject(new Error(`a job ended with ${signal ?? code}\n${complaint}`));
    });
  });
}
