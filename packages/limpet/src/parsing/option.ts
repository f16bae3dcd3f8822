import type { OptionReader } from './reader.ts';

/** One option: everything that flags, environment, configuration file, validation and help need to know of it. */
export interface Option<T> {
  /** A second name for the flag, variable and key of a top-level option. Settings and JSON output use only the table's key. */
  readonly alias?: string;
  readonly reader: OptionReader<NonNullable<T>>;
  /** The default in option syntax, or null for unset. */
  readonly byDefault: string | null;
  readonly means: string;
  /** Help text on the consequences of changing the option. */
  readonly effect: string;
}
