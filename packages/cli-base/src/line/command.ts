import type { Duplex } from 'node:stream';
import type { ConfigFile, ConfigLoader, OptionName, OptionReader, Settings } from '@limpet/config';
import { flagOf, loadSettings, options } from '@limpet/config';
import { LimpetError } from '@limpet/core';
import type { Query, QueryBody, QueryResult } from '@limpet/supervisor';
import type { Screen } from '../terminal/screen.ts';
import type { Arguments, FlagKind } from './arguments.ts';

/** A flag of one command, as opposed to an option of the cluster. */
export interface CommandFlag {
  readonly flag: string;
  readonly kind: FlagKind;
  /** Empty for a switch. */
  readonly placeholder: string;
  readonly means: string;
  /** Help and manual leave it out, because it does nothing or only Limpet itself gives it. */
  readonly isHidden?: true;
  /** A help that does not fit the screen leaves it to `--help all`. */
  readonly isRare?: true;
}

export interface Invocation extends Arguments {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly folder: string;
  readonly screen: Screen;
  readonly loader?: ConfigLoader;
  /** The link to the process that runs the command of `limpet deploy --test`. */
  readonly testRunner?: Duplex | undefined;
}

export type ExitCode = 0 | 1 | 2 | 130;

/** One command of the command line; cli.ts lists them all. */
export interface Command {
  readonly name: string;
  readonly usage: string;
  readonly summary: string;
  readonly about: string;
  /** Minimum and maximum number of positional arguments. `wordName` names a missing one in the error. */
  readonly words: readonly [number, number];
  readonly wordName: string;
  readonly options: readonly OptionName[];
  /** The options that `--help` shows. `--help all` shows the others, too. */
  readonly commonOptions?: readonly OptionName[];
  readonly flags: readonly CommandFlag[];
  readonly examples: readonly (readonly [string, string])[];
  /** Resolves with an `ExitCode`, or with that of a program which it has run. */
  run(call: Invocation): Promise<number>;
}

/** `usage` is the flag, followed by the placeholder of its value if it has one: `--within <time>`. */
export function flag(usage: string, means: string, kind: 'value' | 'values' | 'flags' = 'value'): CommandFlag {
  const [name = '', placeholder = ''] = usage.split(/ (.*)/);
  return { flag: name, kind: placeholder === '' ? 'switch' : kind, placeholder, means };
}

export const rare = (one: CommandFlag): CommandFlag => ({ ...one, isRare: true });

export const jsonFlag = flag('--json', 'Prints JSON instead of text.');

/** Options of the commands that only talk to a running cluster. */
export const clientOptions: readonly OptionName[] = ['runDir', 'config'];

/** Every command that finds its cluster or its service takes it. The service's own Limpet never gets it, and so may be older. */
export const serviceFlag = flag('--service <name>', 'Service to act on, from any folder.');

export const takesService = ({ name, options: own }: Command): boolean =>
  own === clientOptions || name === 'check' || name === 'service';

type Defaulted = 'words' | 'wordName' | 'options' | 'flags';

/** A command that talks to a running cluster. By default it has no arguments, and `--json` as its only flag. */
export const clientCommand = (command: Omit<Command, Defaulted> & Partial<Pick<Command, Defaulted>>): Command => ({
  words: [0, 0],
  wordName: '',
  options: clientOptions,
  flags: [jsonFlag],
  ...command,
});

export function knownFlags(command: Command): ReadonlyMap<string, FlagKind> {
  return new Map<string, FlagKind>([
    ['--help', 'switch'],
    ['-h', 'switch'],
    ...[...command.flags, ...(takesService(command) ? [serviceFlag] : [])].map(
      ({ flag, kind }) => [flag, kind] as const,
    ),
    ...command.options.map((name) => [flagOf(name), kindOf(options[name].reader)] as const),
  ]);
}

const kindOf = ({ isSwitch, isVerbatim, repeatable }: OptionReader<unknown>): FlagKind =>
  isSwitch ? 'toggle' : isVerbatim ? 'verbatim' : repeatable ? 'values' : 'value';

export async function findRunDir(call: Invocation): Promise<Settings['runDir']> {
  return (await loadSettings(call, clientOptions)).settings.runDir;
}

/** If the command line names no app, the configuration file may: as if it had been typed in the file's folder. */
export function withAppOfFile(call: Invocation, file: ConfigFile | null): Invocation {
  if (call.words.length > 0 || file?.app === undefined) return call;
  return { ...call, words: [file.app], folder: file.folder };
}

/** Sends a query to the supervisor and resolves with its answer. */
export type Ask = <Q extends Query>(
  question: Q,
  body: QueryBody<Q>,
  holdsLink?: AbortSignal,
) => Promise<QueryResult<Q>>;

/** Finds the cluster that the command addresses. Rejects with LIMPET_OPTIONS if the command line has problems. */
export async function connect(call: Invocation): Promise<Ask> {
  const runDir = await findRunDir(call);
  // It is imported late, so that help and usage errors do not load it.
  const { askCluster } = await import('@limpet/supervisor');
  return (...query) => askCluster(runDir, ...query);
}

/** Prints the result of a command that has succeeded: `json` with `--json`, otherwise `lines`. */
export function printResult({ flags, screen }: Invocation, json: unknown, lines: readonly string[]): 0 {
  screen.lines(flags.has('--json') ? [JSON.stringify(json)] : lines);
  return 0;
}

export const usageError = (problem: string): LimpetError => new LimpetError('LIMPET_USAGE', { problem });
