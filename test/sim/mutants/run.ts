import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Mutant } from './mutant.ts';

/** A run that prints nothing during so much processor time hangs, in milliseconds: a seed takes a fraction of a second. */
const hangMs = 60_000;

/** The processor time of a process, which does not pass while a busy machine keeps it waiting. Without /proc, the clock. */
function readCpuMs(pid: number | undefined): number {
  try {
    return Number(readFileSync(`/proc/${pid}/schedstat`, 'latin1').split(' ')[0]) / 1e6;
  } catch {
    return performance.now();
  }
}

/** How a run of seeds ended. */
export type Outcome =
  | { readonly kind: 'green' }
  /** `how`: the failed invariant, `crash` or `hang`; `what`: the checker's own words. */
  | { readonly kind: 'caught'; readonly seed: number; readonly how: string; readonly what: string }
  /** The process could not play. */
  | { readonly kind: 'broken'; readonly what: string };

/** Plays the seeds in a process of their own, in order, until one fails. Null: the product as it is. */
export function playSeeds(mutant: Mutant | null, seeds: readonly number[], ticks: number): Promise<Outcome> {
  const script = fileURLToPath(new URL('./play-seeds.js', import.meta.url));
  const child = spawn(
    process.execPath,
    [
      '--min-semi-space-size=16',
      '--single-threaded-gc',
      // One seed is over before optimised code would pay.
      ...(seeds.length === 1 ? ['--no-opt'] : []),
      script,
      mutant?.name ?? 'none',
      String(ticks),
      ...seeds.map(String),
    ],
    {
      stdio: ['ignore', 'pipe', 'pipe'],
    },
  );
  let seed: number | null = null;
  let failure: string | null = null;
  let hangs = false;
  let said = '';
  let line = '';
  return new Promise((resolve) => {
    let printedAtMs = readCpuMs(child.pid);
    const timer = setInterval(() => {
      if (readCpuMs(child.pid) - printedAtMs > hangMs) hangs = child.kill('SIGKILL');
    }, 1_000);
    child.stdout.on('data', (text: Buffer) => {
      printedAtMs = readCpuMs(child.pid);
      const lines = (line + text.toString()).split('\n');
      line = lines.pop() ?? '';
      for (const each of lines) {
        const told = JSON.parse(each) as { readonly seed?: number; readonly failure?: string };
        seed = told.seed ?? seed;
        failure = told.failure ?? failure;
      }
    });
    child.stderr.on('data', (text: Buffer) => {
      said = (said + text.toString()).slice(-4_000);
    });
    child.on('close', (code) => {
      clearInterval(timer);
      resolve(judge({ seed, failure, hangs, code, said }));
    });
  });
}

interface RunExit {
  readonly seed: number | null;
  readonly failure: string | null;
  readonly hangs: boolean;
  readonly code: number | null;
  readonly said: string;
}

function judge({ seed, failure, hangs, code, said }: RunExit): Outcome {
  if (seed === null) return { kind: 'broken', what: said };
  if (failure !== null) return { kind: 'caught', seed, how: howOf(failure), what: firstLine(failure) };
  if (hangs) return { kind: 'caught', seed, how: 'hang', what: `nothing for ${hangMs / 1000} s` };
  if (code !== 0) return { kind: 'caught', seed, how: 'crash', what: firstLine(errorOf(said)) };
  return { kind: 'green' };
}

const firstLine = (text: string): string => text.split('\n')[0] ?? '';
const errorOf = (said: string): string => said.split('\n').find((each) => /^\w*Error\b/.test(each)) ?? said.trim();
const howOf = (failure: string): string => firstLine(failure).split(':')[0] ?? '';
