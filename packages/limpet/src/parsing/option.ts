import type { OptionReader } from './reader.ts';

/** One option: everything that flags, environment, configuration file, validation and help need to know of it. */
export interface Option<T> {
  readonly reader: OptionReader<NonNullable<T>>;
  /** As it would be written; null: not set. */
  readonly byDefault: string | null;
  readonly means: string;
  /** What rises and what falls with it. */
  readonly effect: string;
}
