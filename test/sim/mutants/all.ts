import { readFileSync, writeFileSync } from 'node:fs';
import type { Mutant } from './mutant.ts';
import { formatReport, type MutantResult } from './report.ts';
import { type Outcome, playSeeds } from './run.ts';
import { mutants } from './table.ts';

const { stdout } = process;
const say = (line: string): void => void stdout.write(`${line}\n`);
const span = (from: number, to: number): readonly number[] => Array.from({ length: to - from }, (_, at) => from + at);

const readSeeds = (file: string): ReadonlyMap<string, number> =>
  new Map(Object.entries(JSON.parse(readFileSync(file, 'utf8'))));

/** What is asked of a run of all mutants. */
export interface MutantRunOptions {
  /** A mutant that lives through so many survives. */
  readonly seeds: number;
  readonly ticks: number;
  readonly jobs: number;
  /** Only this mutant, or those of this rule; null: all. */
  readonly mutant: string | null;
  /** A JSON file with the seed to play first, by the name of the mutant; null: none. */
  readonly known: string | null;
  /** The table is written there as Markdown; null: nowhere. */
  readonly report: string | null;
}

/** Plays every mutant until it is caught. Resolves to the exit code: 1 when one survives, or the product itself fails. */
export async function tryMutants(desired: MutantRunOptions): Promise<number> {
  const startedAt = performance.now();
  const chosen = mutants.filter(({ name, rule }) => desired.mutant === null || [name, rule].includes(desired.mutant));
  if (chosen.length === 0) throw new Error(`there is no mutant "${desired.mutant}", and none of that rule`);
  const { jobs } = desired;
  const control = new ControlRun(desired.ticks);
  const known = desired.known === null ? new Map<string, number>() : readSeeds(desired.known);
  await control.playAll([...new Set(chosen.flatMap(({ name }) => known.get(name) ?? []))], jobs);
  const tried: MutantResult[] = [];
  const queue = [...chosen];
  const work = async () => {
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      const beganAt = performance.now();
      const outcome = await tryOne(mutant, known.get(mutant.name) ?? null, desired, control);
      tried.push({ mutant, outcome });
      const seconds = ((performance.now() - beganAt) / 1_000).toFixed(1);
      say(
        `${tried.length}/${chosen.length} ${mutant.rule} ${mutant.name}: ${tell(outcome, desired.seeds)}, ${seconds} s`,
      );
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  tried.sort((a, b) => mutants.indexOf(a.mutant) - mutants.indexOf(b.mutant));
  const table = formatReport(tried);
  say(table);
  if (desired.report !== null) writeFileSync(desired.report, table);
  const alive = tried.filter(({ outcome }) => outcome.kind !== 'caught');
  for (const { mutant } of alive) say(`SURVIVES: ${mutant.rule} ${mutant.name}`);
  for (const [seed, what] of control.failed) say(`THE PRODUCT AS IT IS FAILS: seed ${seed}: ${what}`);
  const seconds = ((performance.now() - startedAt) / 1_000).toFixed(0);
  say(`${tried.length - alive.length} of ${tried.length} mutants caught in ${seconds} s`);
  return alive.length > 0 || control.failed.size > 0 ? 1 : 0;
}

/** What a seed by which the product itself fails says about a mutant is nothing: it is played on behind it. */
async function tryOne(
  mutant: Mutant,
  known: number | null,
  { seeds, ticks }: MutantRunOptions,
  control: ControlRun,
): Promise<Outcome> {
  if (known !== null) {
    const outcome = await playSeeds(mutant, [known], ticks);
    if (outcome.kind === 'caught' && (await control.isGreen(outcome.seed))) return outcome;
  }
  let from = 1;
  for (;;) {
    const outcome = await playSeeds(mutant, span(from, seeds + 1), ticks);
    if (outcome.kind !== 'caught' || (await control.isGreen(outcome.seed))) return outcome;
    from = outcome.seed + 1;
    if (from > seeds) return { kind: 'green' };
  }
}

/** The product as it is, over the seeds that matter: each is played once. */
class ControlRun {
  readonly #ticks: number;
  readonly #green = new Set<number>();
  /** By seed, in the checker's words. */
  readonly failed = new Map<number, string>();

  constructor(ticks: number) {
    this.#ticks = ticks;
  }

  /** Shared among the jobs. */
  async playAll(all: readonly number[], jobs: number): Promise<void> {
    await Promise.all(span(0, jobs).map((job) => this.#play(all.filter((_, at) => at % jobs === job))));
  }

  async isGreen(seed: number): Promise<boolean> {
    if (!this.#green.has(seed) && !this.failed.has(seed)) await this.#play([seed]);
    return this.#green.has(seed);
  }

  async #play(seeds: readonly number[]): Promise<void> {
    if (seeds.length === 0) return;
    const outcome = await playSeeds(null, seeds, this.#ticks);
    if (outcome.kind === 'broken') throw new Error(`the simulator does not run: ${outcome.what}`);
    const failedAt = outcome.kind === 'caught' ? seeds.indexOf(outcome.seed) : seeds.length;
    for (const seed of seeds.slice(0, failedAt)) this.#green.add(seed);
    if (outcome.kind !== 'caught') return;
    this.failed.set(outcome.seed, outcome.what);
    await this.#play(seeds.slice(failedAt + 1));
  }
}

function tell(outcome: Outcome, seeds: number): string {
  if (outcome.kind === 'green') return `SURVIVES ${seeds} seeds`;
  if (outcome.kind === 'broken') return `does not run: ${outcome.what}`;
  return `seed ${outcome.seed}, ${outcome.how === firstWords(outcome.what) ? '' : `${outcome.how}: `}${outcome.what.slice(0, 120)}`;
}

const firstWords = (what: string): string => what.split(':')[0] ?? '';
