import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import type { Service } from '../records/installed-services.ts';
import { findLostJobs } from './choose-jobs.ts';
import { isRepeatable, splitValues, wordsOfFlags } from './flag-lists.ts';

/* A command line that names the app sets all flags of `limpet start` anew, so it must repeat or drop those of the installed service. */

type Flags = Service['start']['flags'];

/** Another value replaces one of a list. But fewer values than before have lost some. */
function findLostValues(flag: string, before: readonly string[], typed: readonly string[]): readonly string[] {
  if (flag === '--job') return findLostJobs(before, typed);
  const [old, present] = [splitValues(flag, before), splitValues(flag, typed)];
  return isRepeatable(flag) && present.length < old.length ? old.filter((value) => !present.includes(value)) : [];
}

/**
 * Throws LIMPET_USAGE, with the same command and the flags that it lacks. `kept` has the flags of the installed service that the command
 * line does not drop, and that `--domain` does not set.
 */
export function assertLosesNoFlag(typed: Invocation, kept: Flags): void {
  // A misspelt flag is the better explanation, and reading the settings reports it.
  if (typed.problems.length > 0) return;
  const [complete, lost, drops] = [new Map(typed.flags), new Map<string, readonly string[]>(), [] as string[]];
  for (const [flag, before] of Object.entries(kept)) {
    const present = typed.flags.get(flag);
    const values = present === undefined ? before : findLostValues(flag, before, present);
    if (values.length === 0) continue;
    lost.set(flag, values);
    // The order of a list matters, as that of two environment files.
    const [old, added] = [splitValues(flag, before), splitValues(flag, present)];
    const ordered = old.filter((value) => values.includes(value) || added.includes(value));
    complete.set(flag, present === undefined ? before : [...ordered, ...added.filter((one) => !old.includes(one))]);
    const name = flag.slice(2);
    drops.push(...(present === undefined ? [name] : values.map((value) => `${name}=${value}`)));
  }
  if (lost.size === 0) return;
  const rest = typed.rest.length === 0 ? [] : ['--', ...typed.rest];
  throw usageError(
    [
      `the service would lose ${formatCommand(wordsOfFlags(lost))}, because a command that names the app replaces all flags. To keep that, run:`,
      `  ${formatCommand(['limpet', 'service', 'install', ...typed.words, ...wordsOfFlags(complete), ...rest])}`,
      `To remove it, add ${formatCommand(drops.flatMap((one) => ['--drop', one]))} to your command. Nothing was changed.`,
    ].join('\n'),
  );
}
