import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from './cluster.ts';
import { runLimpet } from './command.ts';
import { hangMs } from './wait-until.ts';

/** Runs `limpet drill` to its end, with its report as JSON. */
export async function drill(...flags: readonly string[]) {
  const folder = temporaryFolder();
  const file = join(folder, 'report.md');
  const result = await runLimpet(['drill', ...flags, '--json', '--report', file], { folder, timeoutMs: 5 * hangMs });
  if (result.stdout === '') throw new Error(result.stderr);
  return { code: result.code, report: JSON.parse(result.stdout), markdown: () => readFileSync(file, 'utf8') };
}

/** The expected report fields of a drill without losses. */
export const noLoss = {
  lostWrites: 0,
  doubledEffects: 0,
  lostSessions: 0,
  otherAnomalies: 0,
  failedIdempotent: 0,
  undecided: 0,
  notes: [],
  trouble: null,
};
