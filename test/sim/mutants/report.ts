import { type Mutant, rules } from './mutant.ts';
import type { Outcome } from './run.ts';
import { heldElsewhere, mutants } from './table.ts';

export interface MutantResult {
  readonly mutant: Mutant;
  readonly outcome: Outcome;
}

/** What caught each mutant, as a Markdown page. */
export function formatReport(tried: readonly MutantResult[]): string {
  const rows = tried.map(({ mutant, outcome }) => {
    const seeds = outcome.kind === 'caught' ? String(outcome.seed) : '–';
    return `| ${mutant.rule} | ${mutant.name} | ${mutant.why} | ${caughtBy(outcome)} | ${seeds} |`;
  });
  const elsewhere = heldElsewhere.map(
    ({ rule, what, why, tests }) =>
      `- ${rule}, ${what}: ${why}. Tested by ${tests.map((test) => `\`${test}\``).join(', ')}.`,
  );
  const covered = rules.filter((rule) => mutants.some((mutant) => mutant.rule === rule));
  return [
    '# The mutants of the simulator',
    '',
    'Written by `npm run sim -- --mutants --report FILE`.',
    '',
    `${tried.length} mutants of ${covered.length} rules. Each breaks a rule of the protocol, and must be caught by an invariant at a seed that passes without it.`,
    '',
    '| rule | broken | what goes wrong | caught by | at seed |',
    '|---|---|---|---|---|',
    ...rows,
    '',
    'Not broken in the simulator:',
    '',
    ...elsewhere,
    '',
  ].join('\n');
}

function caughtBy(outcome: Outcome): string {
  switch (outcome.kind) {
    case 'caught':
      return outcome.how;
    case 'green':
      return '**survives**';
    case 'broken':
      return '**does not run**';
  }
}
