import type { OptionReader } from './reader.ts';

/** One option: everything that flags, environment, configuration file, validation and help need to know of it. */
export interface Option<T> {
  readonly reader: OptionReader<NonNullable<T>>;
  /** The default in option syntax, or null for unset. */
  readonly byDefault: string | null;
  readonly means: string;
  /** Help text on the consequences of changing the option. */
  readonly effect: string;
}
