import { writeFileSync } from 'node:fs';
import { availableParallelism, cpus, totalmem } from 'node:os';
import { invariants } from './checkers/invariants.ts';
import { cellOf, moments } from './faults/coverage.ts';
import { faults } from './faults/faults.ts';
import type { Options } from './options.ts';
import type { SeedTotals } from './totals.ts';

const machine = (): string =>
  `${cpus()[0]?.model ?? 'unknown processor'}, ${availableParallelism()} processors, ${Math.round(totalmem() / 2 ** 30)} GiB, Node ${process.version}, ${process.platform}`;

const table = (head: readonly string[], rows: readonly (readonly (string | number)[])[]): string =>
  [head, head.map(() => '---'), ...rows].map((row) => `| ${row.join(' | ')} |`).join('\n');

function formatCells(cells: Readonly<Record<string, number>>): string {
  const names = Object.keys(moments);
  const rows = Object.entries(faults).map(([fault, { what }]) => [
    what,
    ...names.map((moment) => cells[cellOf(fault, moment)] ?? 0),
  ]);
  const legend = Object.entries(moments).map(([name, [what]]) => `_${name}_: ${what}.`);
  return `${legend.join(' ')}\n\n${table(['fault', ...names], rows)}`;
}

export function writeReport(path: string, options: Options, tally: SeedTotals, seconds: number): void {
  const { seed, seeds, ticks, jobs } = options;
  if (path.endsWith('.json')) {
    const { counts, cells, failures } = tally;
    const content = { seed, seeds: tally.seeds, ticks, jobs, machine: machine(), seconds, counts, cells, failures };
    writeFileSync(path, `${JSON.stringify(content, null, 2)}\n`);
    return;
  }
  const counts = Object.entries(tally.counts).sort(([a], [b]) => (a < b ? -1 : 1));
  const text = `# Simulation: ${tally.seeds} seeds

The [simulator](README.md) runs the code of [the protocol](../../contributing/rules.md) as a whole cluster with random faults. This page is the \`--report\` of:

\`npm run sim -- --seed ${seed} --seeds ${seeds} --ticks ${ticks} --jobs ${jobs}\`

- Machine: ${machine()}
- Time: ${Math.round(seconds)} s
- Seeds: ${seed} to ${seed + seeds - 1}, ${ticks} ms of faults each
- Violations: ${tally.failures.length}${tally.failures.length === 0 ? '' : ` (seeds ${tally.failures.map((failure) => failure.seed).join(', ')})`}

## Invariants

${table(['name', 'invariant'], Object.entries(invariants))}

## Counts

${table(['what', 'how often'], counts)}

## Faults and moments

How often each fault was injected at each kind of moment.
${formatCells(tally.cells)}
`;
  writeFileSync(path, text);
}
