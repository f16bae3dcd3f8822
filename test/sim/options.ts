/** The two worlds that each seed plays. */
export const simParts = ['sessions', 'operations'] as const;
export type SimPart = (typeof simParts)[number];

/** What `npm run sim` is told. */
export interface Options {
  /** The first seed. */
  readonly seed: number;
  readonly seeds: number;
  /** Milliseconds of virtual time in which faults happen. */
  readonly ticks: number;
  /** Processes that play at once. */
  readonly jobs: number;
  /** Null: both worlds. */
  readonly only: SimPart | null;
  /** Try the simulator itself instead: play with each rule broken, in up to `seeds` seeds (here 2,000 when not told). */
  readonly mutants: boolean;
  /** Only this mutant, or those of this rule. */
  readonly mutant: string | null;
  /** A JSON file with the seed to play first, by the name of the mutant. */
  readonly known: string | null;
  /** Where the report goes: Markdown, or JSON by the name's end. */
  readonly report: string | null;
  /** Print the whole log of every seed. */
  readonly log: boolean;
  /** No cell of the table of faults and moments may stay at zero. */
  readonly cells: boolean;
}

const numbers = { seed: 1, seeds: 100, ticks: 2_000, jobs: 1 };
const flags = ['mutants', 'log', 'cells'] as const;
const texts = ['report', 'mutant', 'known', 'only'] as const;

/** Seeds that a mutant must not live through. */
const mutantSeeds = 2_000;

/** What `npm run sim -- --help` prints. */
export const help = `npm run sim -- [options]: the whole cluster in virtual time, with faults; each seed is one course of events.
  --seed N       the first seed (${numbers.seed})
  --seeds N      how many (${numbers.seeds}; with mutants ${mutantSeeds} at most for each)
  --ticks MS     virtual time in which faults happen (${numbers.ticks})
  --jobs N       processes that play at once (${numbers.jobs})
  --only WORLD   play only the world of ${simParts.join(' or of ')}
  --log          print the whole log of every seed
  --cells        fail when a cell of the table of faults and moments was never tried
  --report FILE  write a report: JSON when the name ends so, else Markdown
  --mutants      break one rule after the other; each must be found out
  --mutant NAME  only this one, or those of this rule
  --known FILE   JSON with the first seed for each mutant, as in mutants/seeds.json

  npm run sim -- --seeds 1000 --jobs 2
  npm run sim -- --seed 4711 --seeds 1 --log
  npm run sim -- --mutant takeover`;

/** Throws with a sentence for what it does not understand. */
export function parseOptions(given: readonly string[]): Options {
  const found: Record<string, number | string | boolean | null> = { ...numbers };
  for (const name of flags) found[name] = false;
  for (const name of texts) found[name] = null;
  for (let at = 0; at < given.length; at += 1) {
    const name = given[at]?.replace(/^--/, '') ?? '';
    const next = given[at + 1];
    if (name in numbers) {
      const value = Number(next);
      if (!Number.isSafeInteger(value) || value < 1)
        throw new Error(`--${name} wants a whole number from 1, not ${next}`);
      found[name] = value;
      at += 1;
    } else if (texts.some((text) => text === name)) {
      if (next === undefined) throw new Error(`--${name} wants a value`);
      found[name] = next;
      at += 1;
    } else if (flags.some((flag) => flag === name)) found[name] = true;
    else throw new Error(`unknown option ${given[at]}`);
  }
  if (found['only'] !== null && !simParts.some((part) => part === found['only']))
    throw new Error(`--only wants ${simParts.join(' or ')}, not ${found['only']}`);
  found['mutants'] = found['mutants'] === true || found['mutant'] !== null;
  if (found['mutants'] && !given.includes('--seeds')) found['seeds'] = mutantSeeds;
  return found as unknown as Options;
}
