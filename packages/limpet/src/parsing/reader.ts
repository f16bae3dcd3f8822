/** A part of a JSON Schema, draft 07: what editors know best. */
export type Schema = Readonly<Record<string, unknown>>;

/** Turns what was written (text from flags and environment, any JSON value from a file) into a value, or undefined when it is not allowed. */
export interface OptionReader<T> {
  /** Stands for the value in help: `<n>`. */
  readonly placeholder: string;
  readonly unit: string | null;
  /** What is allowed, for help and problems: "a whole number from 1 to 3". */
  readonly allowed: string;
  /** How it is written in a configuration file. The reader takes all that fits, and judges ranges that a schema cannot say. */
  readonly schema: Schema;
  /** May be given several times; the values are then read together, joined by commas. */
  readonly repeatable: boolean;
  /** As a flag it stands alone and means true; what is read then is an empty text. */
  readonly isSwitch?: boolean;
  /** As a flag it takes what follows, whatever that looks like. */
  readonly isVerbatim?: boolean;
  /** `folder`: what relative paths are relative to. */
  read(written: unknown, folder: string): T | undefined;
  /** What is wrong with each part of a value that was not allowed, where that says more than `allowed`. */
  explain?(written: unknown): readonly string[];
  /** The single values of one that has a structure, and what is wrong with each. */
  inspect?(written: unknown, folder: string): NestedResult;
}

export interface NestedResult {
  readonly problems: readonly Problem[];
  readonly parts: readonly NestedValue[];
}

/** What is wrong with a value, or with something inside it. */
export interface Problem {
  /** Keys that lead there from the value; none: the value itself. */
  readonly path: readonly string[];
  /** Stands behind the place: ` is 5: a whole number from 1 to 3`. */
  readonly says: string;
}

/** A single value inside another one. */
export interface NestedValue {
  readonly path: readonly string[];
  /** As people write it. */
  readonly text: string;
  /** `default`, `preset tomcat`; null: it was written there. */
  readonly origin: string | null;
}
