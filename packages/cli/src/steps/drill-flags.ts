import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { resolveAppFile } from '@limpet/cli-base/app/app-file';
import { type CommandFlag, flag, type Invocation, usageError } from '@limpet/cli-base/line/command';
import { packageFiles } from '@limpet/cli-base/package-files';
import { flagOf, type OptionName, type ResolvedOptions } from '@limpet/config';

// What `limpet drill` and `limpet compare` share: both start a cluster of their own and put it under load.

/** A flag that is a whole number. Without a default, it is `least` unless the command picks a value. */
type NumberFlag = readonly [byDefault: number | null, least: number, most: number, means: string];
export type NumberFlags<Name extends string = string> = Readonly<Record<Name, NumberFlag>>;

export const describeNumbers = (numbers: NumberFlags): readonly CommandFlag[] =>
  Object.entries(numbers).map(([name, [byDefault, , , means]]) =>
    flag(`${name} <number>`, byDefault === null ? means : `${means} Default: ${byDefault}.`),
  );

/** Returns a function that reads one of the flags, and adds what is wrong with it to `problems`. */
export const numberReader =
  <Name extends string>(call: Invocation, numbers: NumberFlags<Name>, problems: string[]) =>
  (name: Name): number => {
    const [byDefault, least, most] = numbers[name];
    const written = call.flags.get(name)?.[0];
    const value = written === undefined ? (byDefault ?? least) : Number(written);
    if (!Number.isInteger(value) || value < least || value > most || written === '')
      problems.push(`${name} is ${written}: expected a whole number from ${least} to ${most}`);
    return value;
  };

/** The names that `--only` lists, or null without it. `explain` completes the problem for an unknown one. */
export function readOnly<Name extends string>(
  call: Invocation,
  names: readonly Name[],
  problems: string[],
  explain: (word: string) => string,
): readonly Name[] | null {
  const words = call.flags.get('--only')?.[0]?.split(',');
  return (
    words?.flatMap((word) => {
      const name = names.find((one) => one === word.trim());
      if (name === undefined) problems.push(`--only names "${word}", which is not ${explain(word)}`);
      return name ?? [];
    }) ?? null
  );
}

/** The file that the first argument names, or else the tiny app of the drill. Throws LIMPET_APP_FILE. */
export function readApp({ words: [word], folder }: Invocation): string {
  if (word === undefined) return packageFiles.drillApp;
  resolveAppFile(word, folder);
  return resolve(folder, word);
}

const tinyAppNodes = 4;

/** The tiny app can run in several processes. Of any other app, only its owner knows that. Throws LIMPET_USAGE. */
export function chooseNodes({ words: [app] }: Invocation, { settings, origins }: ResolvedOptions): number {
  if (app === undefined) return origins.nodes === 'default' ? tinyAppNodes : settings.nodes;
  if (settings.nodes > 1) return settings.nodes;
  throw usageError(
    `this would run ${app} in additional processes on its real data, and kill them. If all the app's data is in a database, accept the risk with --nodes ${tinyAppNodes}`,
  );
}

/** Aborts on SIGINT or SIGTERM, for commands that must clean up before they exit. */
export function interruption(): AbortSignal {
  const interrupted = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => interrupted.abort());
  return interrupted.signal;
}

/** The flags of `limpet start` that were given, for a cluster that the command starts itself. */
export const passOn = (call: Invocation, names: readonly OptionName[]): readonly string[] =>
  names.flatMap((name) => {
    const given = call.flags.get(flagOf(name));
    return given === undefined ? [] : [flagOf(name), given.join(',')];
  });

export function readPaths(call: Invocation, problems: string[]): readonly string[] {
  const paths = call.flags.get('--path') ?? [];
  for (const path of paths) if (!path.startsWith('/')) problems.push(`--path is ${path}: a path begins with /`);
  return paths;
}

/** The file of `--report`, or null. A missing folder is reported now, rather than after a run of several minutes. */
export function readReportFile(call: Invocation, problems: string[]): string | null {
  const written = call.flags.get('--report')?.[0];
  if (written === undefined) return null;
  const file = resolve(call.folder, written);
  if (!existsSync(dirname(file))) problems.push(`--report is ${written}: there is no folder ${dirname(file)}`);
  return file;
}
