import { Rng } from '../../sim/machine/rng.ts';
import type { OperationName } from './operations.ts';

/** One operation, or two of which the second begins `afterMs` after the first. */
export interface PlannedStep {
  readonly first: OperationName;
  readonly second: { readonly name: OperationName; readonly afterMs: number } | null;
}

/** What a seed decides before its cluster starts. */
export interface OperationsPlan {
  readonly seed: number;
  readonly nodes: number;
  readonly balancers: number;
  readonly startMs: number;
  /** What the app does on SIGTERM. */
  readonly shutdown: 'exits' | 'closes' | 'lingers';
  readonly steps: readonly PlannedStep[];
}

/** Longer than the default of `--deadline`. That option is not set, because it would also limit the wait for the only node. */
const slowStartMs = 11_500;

/** These leave a cluster of one node with one process that serves. */
const ofOneNode = { restart: 4, 'rolling restart': 2, deploy: 5, reload: 1, kill: 2, 'broken deploy': 1 };
const ofAny = {
  ...ofOneNode,
  'rolling restart': 4,
  'deploy --keep-old': 3,
  rollback: 1,
  canary: 3,
  drain: 4,
  undrain: 1,
  scale: 3,
  weight: 2,
  move: 2,
};
/** Operations that have something to do only after another one. */
const reversals: { readonly [name in OperationName]?: OperationName } = {
  drain: 'undrain',
  'deploy --keep-old': 'rollback',
  canary: 'canary',
};

export function drawPlan(seed: number): OperationsPlan {
  const rng = new Rng(seed, 0);
  const nodes = rng.pick([1, 2, 4]);
  const isSlow = rng.chance(0.15);
  const steps: PlannedStep[] = [];
  let last: OperationName | null = null;
  const draw = (): OperationName => {
    const reversal = last === null ? undefined : reversals[last];
    const staysAlone = nodes === 1 && steps.length < 3;
    last = reversal !== undefined && rng.chance(0.6) ? reversal : rng.weighted(staysAlone ? ofOneNode : ofAny);
    return last;
  };
  while (steps.length < (isSlow ? 2 : 5)) {
    // It changes the files under every other operation, so it runs alone.
    if (rng.chance(0.08)) steps.push({ first: 'broken restart', second: null });
    else steps.push({ first: draw(), second: rng.chance(0.4) ? { name: draw(), afterMs: rng.int(2_000) } : null });
  }
  if (nodes === 1 && !isSlow) steps.unshift(drawInterruptedDeploy(new Rng(seed, 1_000_000)));
  const shutdown = rng.pick(['exits', 'closes', 'lingers'] as const);
  return { seed, nodes, balancers: rng.pick([1, 1, 2]), startMs: isSlow ? slowStartMs : 0, shutdown, steps };
}

/** The second operation may meet the trial, the end of the old process, the start of the new one, or the time of watching. */
function drawInterruptedDeploy(rng: Rng): PlannedStep {
  const name = rng.weighted({ rollback: 3, kill: 2, restart: 1 });
  return { first: 'plain deploy', second: { name, afterMs: rng.int(8_000) } };
}

export function describePlan({ seed, nodes, startMs, steps }: OperationsPlan): string {
  const operations = steps.map(({ first, second }) => (second === null ? first : `${first} with ${second.name}`));
  return `seed ${seed}, ${nodes}${startMs > 0 ? ' slow' : ''} ${nodes === 1 ? 'node' : 'nodes'}: ${operations.join(', ')}`;
}

/** The seeds that `LIMPET_FUZZ_SEED` and `LIMPET_FUZZ_CASES` name, or else the usual ones. */
export function chooseSeeds(usual: readonly number[]): readonly number[] {
  const { LIMPET_FUZZ_SEED: first, LIMPET_FUZZ_CASES: cases } = process.env;
  if (first === undefined && cases === undefined) return usual;
  return Array.from({ length: Number(cases ?? 1) }, (_, at) => Number(first ?? 1) + at);
}
