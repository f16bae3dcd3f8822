import { suggest } from '@limpet/core';
import { adviseFlag, findOwnFlag, takesValue } from './other-spellings.ts';

/**
 * `switch` takes no value. `toggle` also accepts `=false` or a word such as `no`, to override a file. `value` takes one, and the last wins. `values` may be
 * repeated. `verbatim` takes a value even if it looks like a Limpet flag, as Node's `--inspect` does. `flags` does that too, and may be repeated.
 */
export type FlagKind = 'switch' | 'toggle' | 'value' | 'values' | 'verbatim' | 'flags';

export interface Arguments {
  readonly words: readonly string[];
  /** The values of each flag, in order. A switch has an empty string. */
  readonly flags: ReadonlyMap<string, readonly string[]>;
  /** The app's own arguments, after `--`. */
  readonly rest: readonly string[];
  readonly problems: readonly string[];
}

export const scriptEndingPattern = /\.(?:[cm]?[jt]s|[jt]sx)$/;
const togglePattern = /^(?:yes|no|on|off|true|false)$/i;

/** Splits a command line into positional arguments, flags and the rest after `--`. It collects all problems instead of throwing. */
export function parseArguments(argv: readonly string[], known: ReadonlyMap<string, FlagKind>): Arguments {
  const end = argv.indexOf('--');
  const own = end < 0 ? argv : argv.slice(0, end);
  const words: string[] = [];
  const flags = new Map<string, string[]>();
  const problems: string[] = [];

  for (let i = 0; i < own.length; i++) {
    const argument = own[i] ?? '';
    if (!argument.startsWith('-') || argument === '-') {
      words.push(argument);
      continue;
    }
    const equals = argument.startsWith('--') ? argument.indexOf('=') : -1;
    const flag = equals < 0 ? argument : argument.slice(0, equals);
    const kind = known.get(flag);
    let value = equals < 0 ? null : argument.slice(equals + 1);
    if (kind === undefined) {
      problems.push(`unknown option ${flag}${adviseFlag(flag, known)}`);
      // Skip the unknown flag's value, or it would be reported again as an extra argument.
      const next = own[i + 1];
      if (equals < 0 && next !== undefined && !next.startsWith('-') && (takesValue(flag) ?? nearIsValued(flag, known)))
        i++;
      continue;
    }
    if (kind === 'switch') {
      if (value !== null) problems.push(`${flag} takes no value, but has "${value}"`);
      flags.set(flag, ['']);
      continue;
    }
    if (kind === 'toggle') {
      if (value === null && togglePattern.test(own[i + 1] ?? '')) value = own[++i] ?? '';
      // After the app's file no further word belongs to the command, so it was meant for this flag.
      if (value === null && scriptEndingPattern.test(words[0] ?? '') && own[i + 1]?.startsWith('-') === false)
        problems.push(`${flag} takes no value, but has "${own[++i]}": leave that out`);
      flags.set(flag, [value ?? '']);
      continue;
    }
    if (value === null) {
      const next = own[i + 1];
      const takesFlag = kind === 'verbatim' || kind === 'flags';
      const isOurs = !takesFlag && next !== undefined && known.has(next.split('=', 1)[0] ?? next);
      if (next === undefined || isOurs) {
        problems.push(`${flag} needs a value`);
        continue;
      }
      value = next;
      i++;
    }
    flags.set(flag, kind === 'values' || kind === 'flags' ? [...(flags.get(flag) ?? []), value] : [value]);
  }
  return { words, flags, rest: end < 0 ? [] : argv.slice(end + 1), problems };
}

/** The arguments without a flag that takes a value. */
export function withoutFlag(argv: readonly string[], flag: string): readonly string[] {
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length;
  return argv.filter((word, at) => at >= end || !(word.split('=', 1)[0] === flag || argv[at - 1] === flag));
}

function nearIsValued(flag: string, known: ReadonlyMap<string, FlagKind>): boolean {
  const suggestion = findOwnFlag(flag, known) ?? suggest(flag, known.keys());
  const kind = suggestion === null ? undefined : known.get(suggestion);
  return kind !== undefined && kind !== 'switch' && kind !== 'toggle';
}
