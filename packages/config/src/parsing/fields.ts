import { didYouMean, shellWord } from '@limpet/core';
import { type DurationReader, onOff } from './option-readers.ts';
import { formatDuration, formatSize } from './quantities.ts';
import type {
  ClusterOption,
  NestedResult,
  NestedValue,
  Option,
  OptionReader,
  OptionTable,
  Problem,
  Schema,
  ValuesOf,
} from './reader.ts';

/** A key of a nested object, described like an option. */
export interface Field<T> extends Option<T> {
  readonly isRequired?: true;
}

/** Values for unset fields, with the name of their origin, such as `preset tomcat`. */
export interface Fallback {
  readonly origin: string;
  readonly values: Readonly<Record<string, unknown>>;
}

export interface FieldsResult<T> extends NestedResult {
  /** Undefined or incomplete when there are problems. */
  readonly value: T | undefined;
}

/** Further problems are not listed. Each one costs a search for its line, and for a name that may have been meant. */
export const problemsMax = 50;

/** Reads an object by its table: all problems are collected, each with the key that it is about. */
export function readFields<Table extends FieldTable>(
  fields: Table,
  written: Readonly<Record<string, unknown>>,
  folder: string,
  fallbacks: readonly Fallback[] = [],
): FieldsResult<ValuesOf<Table>> {
  const names = Object.keys(fields);
  const own = nameValues(written, names);
  const problems: Problem[] = [
    ...own.unknown.slice(0, problemsMax).map((key) => ({
      path: [key],
      says: ` is not a known key${didYouMean(key, names) || `: ${names.join(', ')}`}`,
    })),
    ...own.repeated
      .slice(0, problemsMax)
      .map(({ key, first }) => ({ path: [key], says: ` is the same key as ${first}: keep one of them` })),
  ];
  const parts: NestedValue[] = [];
  const values: Record<string, unknown> = {};
  for (const [name, { reader, byDefault, isRequired }] of Object.entries(fields)) {
    const { given, origin } = choose(name, own.values.get(name), fallbacks, byDefault);
    if (given === null) {
      values[name] = null;
      if (isRequired) problems.push({ path: [name], says: ` is missing: expected ${reader.allowed}` });
      continue;
    }
    const value = reader.read(given, folder);
    values[name] = value;
    if (value === undefined) problems.push(...under(name, findProblems(reader, given, folder)));
    else parts.push(...under(name, partsOf(reader, given, folder, value, origin)));
  }
  // The cast is safe, because the table has a reader of the right type for every key.
  return { value: problems.length > 0 ? undefined : (values as ValuesOf<Table>), problems, parts };
}

function choose(name: string, own: unknown, fallbacks: readonly Fallback[], byDefault: string | null) {
  if (own !== undefined && own !== null) return { given: own, origin: null };
  const fallback = fallbacks.find(({ values }) => Object.hasOwn(values, name));
  return fallback === undefined
    ? { given: byDefault, origin: 'default' }
    : { given: fallback.values[name], origin: fallback.origin };
}

/** Flattens a parsed value into its nested values. `origin` is that of the whole value. */
export function partsOf(
  reader: OptionReader<unknown>,
  written: unknown,
  folder: string,
  value: unknown,
  origin: string | null,
): readonly NestedValue[] {
  const inside = reader.inspect?.(written, folder).parts ?? [];
  const note = explainBareTime(reader, written, value);
  return inside.length === 0
    ? [{ path: [], text: formatValue(reader, value), origin, ...(note !== null && { note }) }]
    : inside.map((part) => ({ ...part, origin: part.origin ?? origin }));
}

/** Many programs count seconds where a time has no unit, so Limpet says that it has not. Null for any other value. */
export function explainBareTime(
  { placeholder }: OptionReader<unknown>,
  written: unknown,
  value: unknown,
): string | null {
  const text = String(written).trim();
  if (placeholder !== '<time>' || !value || !/^[\d.]+$/.test(text)) return null;
  return ` is ${text}, which has no unit and is read as ${text} milliseconds: write ${formatDuration(Number(value))} for that, or ${text}s for seconds`;
}

/** A value as one would write it; `-` where there is none. */
export function formatValue({ placeholder }: OptionReader<unknown>, value: unknown): string {
  if (value === null) return '-';
  if (Array.isArray(value)) return (placeholder === '<line>' ? value.map(shellWord) : value).join(' ') || '-';
  if (typeof value !== 'number' || value === 0) return String(value);
  if (placeholder === '<time>') return formatDuration(value);
  return placeholder === '<size>' ? formatSize(value) : String(value);
}

/** Puts `name` in front of each path. */
export const under = <P extends { readonly path: readonly string[] }>(name: string, all: readonly P[]): readonly P[] =>
  all.map((one) => ({ ...one, path: [name, ...one.path] }));

/** What is wrong with a value that its reader has refused. */
export function findProblems(reader: OptionReader<unknown>, written: unknown, folder: string): readonly Problem[] {
  const inside = reader.inspect?.(written, folder).problems ?? [];
  if (inside.length > 0) return inside;
  const explained = reader.explain?.(written) ?? [];
  if (explained.length > 0) return explained.map((why) => ({ path: [], says: `: ${why}` }));
  return [{ path: [], says: ` is ${show(written)}: expected ${reader.allowed}` }];
}

/** Maximum characters of an invalid value in an error message. */
const shownMax = 200;

export function show(value: unknown): string {
  const text = value === '' || typeof value === 'object' ? JSON.stringify(value) : String(value);
  return text.length > shownMax ? `${text.slice(0, shownMax)}…` : text;
}

export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export type FieldTable = Readonly<Record<string, Field<unknown>>>;

interface ShapeTable<Table extends FieldTable, P> {
  readonly fields: Table;
  /** The field set by the first part of the one-line form, or null if there is no such form. */
  readonly main: (keyof Table & string) | null;
  /** What is allowed, with an example. */
  readonly allowed: string;
  /** Returns a conflict between individually valid fields, or null. */
  judge?(values: ValuesOf<Table>): string | null;
  /** Converts the fields to the form used at run time. */
  plan(values: ValuesOf<Table>): P;
}

/** The result for a value that is wrong as a whole. */
export const refusal = (says: string): FieldsResult<never> => ({
  value: undefined,
  parts: [],
  problems: [{ path: [], says }],
});

/** The reader of a value with nested ones. `inspect` reads it; its value counts only if it has found no problem. */
export const nestedReader = <T>(
  facts: Pick<OptionReader<T>, 'placeholder' | 'allowed' | 'schema'> & { readonly repeatable?: true },
  inspect: (written: unknown, folder: string) => FieldsResult<T>,
): OptionReader<T> => ({
  unit: null,
  repeatable: false,
  ...facts,
  inspect,
  read(written, folder) {
    const { value, problems } = inspect(written, folder);
    return problems.length === 0 ? value : undefined;
  },
});

/** Values that belong together: an object in a file, or one line: `/health;every=5s`. */
export interface Shape<P> {
  readonly fields: FieldTable;
  readonly schema: Schema;
  read(written: unknown, folder: string): FieldsResult<P>;
}

export function shape<Table extends FieldTable, P>({
  fields,
  main,
  allowed,
  judge,
  plan,
}: ShapeTable<Table, P>): Shape<P> {
  return {
    fields,
    schema: schemaOf(fields),
    read(written, folder) {
      const given = isRecord(written) ? written : main === null ? undefined : expandLine(written, main, fields);
      if (given === undefined) return refusal(` is ${show(written)}: expected ${allowed}`);
      const { value, ...inside } = readFields(fields, given, folder);
      if (value === undefined) return { value, ...inside };
      const why = judge?.(value) ?? null;
      return why === null ? { value: plan(value), ...inside } : refusal(`: ${why}`);
    },
  };
}

/**
 * `http://127.0.0.1:8081;weight=2` is `{ url: 'http://127.0.0.1:8081', weight: '2' }`, where `main` is `url`. Undefined when a part is no
 * `key=value` or comes twice. A switch among `fields` needs no value: `;backup`.
 */
export function expandLine(
  line: unknown,
  main: string,
  fields: FieldTable = {},
): Readonly<Record<string, unknown>> | undefined {
  if (typeof line !== 'string') return undefined;
  const [first = '', ...others] = line.split(';').map((part) => part.trim());
  const found: Record<string, unknown> = { [main]: first };
  for (const other of others) {
    const isSwitch = Object.hasOwn(fields, other) && fields[other]?.reader.isSwitch;
    const [, key = '', value] = /^([A-Za-z0-9_-]+)=(.*)$/.exec(isSwitch ? `${other}=true` : other) ?? [];
    if (value === undefined || Object.hasOwn(found, key)) return undefined;
    found[key] = value;
  }
  return found;
}

export function schemaOf(fields: FieldTable): Schema {
  const entries = Object.entries(fields);
  return {
    type: 'object',
    properties: Object.fromEntries(entries.map(([name, field]) => [name, describe(field)])),
    required: entries.flatMap(([name, { isRequired }]) => (isRequired ? [name] : [])),
    additionalProperties: false,
  };
}

/** The schema of one key, with its help text. */
export const describe = ({ reader, byDefault, means, effect }: Option<unknown>): Schema => ({
  description: [means, effect, byDefault ? `Default: ${byDefault}` : 'Default: not set'].join('\n'),
  ...reader.schema,
});

/** Where a key stands in a configuration file, and where the keys stand that are nested in its value. */
export interface KeyPosition {
  readonly name: string;
  readonly line: number;
  readonly inside: readonly KeyPosition[];
}

/** The same for `adminPort`, `admin-port`, `admin_port`, `ADMIN_PORT` and, as a variable has it, `LIMPET_ADMIN_PORT`. */
const fold = (key: string): string => key.replace(/^LIMPET_|[-_]/g, '').toLowerCase();

/** Finds the name that a key means, in any of the spellings that `fold` accepts. */
export const nameOf = <T extends string>(key: string, names: readonly T[]): T | undefined =>
  names.find((name) => name === key) ?? names.find((name) => fold(name) === fold(key));

export interface NamedValues<T extends string> {
  readonly values: ReadonlyMap<T, unknown>;
  /** Keys that mean none of the names. */
  readonly unknown: readonly string[];
  /** Keys that repeat an earlier key in another spelling. */
  readonly repeated: readonly { readonly key: string; readonly first: string; readonly name: T }[];
}

/** Normalizes the keys of an object to `names`. */
export function nameValues<T extends string>(
  written: Readonly<Record<string, unknown>>,
  names: readonly T[],
): NamedValues<T> {
  const values = new Map<T, unknown>();
  const keys = new Map<T, string>();
  const unknown: string[] = [];
  const repeated: { key: string; first: string; name: T }[] = [];
  const byFolded = new Map(names.toReversed().map((name) => [fold(name), name]));
  for (const [key, value] of Object.entries(written)) {
    const name = names.find((one) => one === key) ?? byFolded.get(fold(key));
    const first = name === undefined ? undefined : keys.get(name);
    if (name === undefined) unknown.push(key);
    else if (first !== undefined) repeated.push({ key, first, name });
    else {
      keys.set(name, key);
      values.set(name, value);
    }
  }
  return { values, unknown, repeated };
}

/** The line of the deepest existing key of the path `keys`, or null if the first is missing. */
export function findLine(places: readonly KeyPosition[], keys: readonly string[]): number | null {
  let inside = places;
  let line: number | null = null;
  for (const key of keys) {
    const names = inside.map(({ name }) => name);
    const place = inside[names.indexOf(nameOf(key, names) ?? '')];
    if (place === undefined) break;
    ({ line, inside } = place);
  }
  return line;
}

type FieldOf<Name extends string, Option> = Option extends { readonly field: infer Field extends string }
  ? Field
  : Option extends { readonly reader: DurationReader }
    ? `${Name}Ms`
    : Name;

/** A table's values as the processes read them: times have their unit in the name, and `on` and `off` are booleans. */
export type FieldsOf<Table extends OptionTable> = {
  readonly [K in keyof Table & string as FieldOf<K, Table[K]>]: [ValuesOf<Table>[K]] extends ['on' | 'off']
    ? boolean
    : ValuesOf<Table>[K];
};

/** The option's name in `Config`. */
export const fieldOf = (name: string, { field, reader }: ClusterOption<unknown>): string =>
  field ?? (reader.placeholder === '<time>' ? `${name}Ms` : name);

/** Converts the values of a table's options. Without `values`, it converts their defaults. */
export function fieldsOf<Table extends OptionTable>(table: Table, values?: ValuesOf<Table>): FieldsOf<Table> {
  const entries = Object.entries(table).map(([name, option]) => {
    const { reader, byDefault } = option;
    const value = values === undefined ? (byDefault === null ? null : reader.read(byDefault, '/')) : values[name];
    return [fieldOf(name, option), reader === onOff ? value === 'on' : value];
  });
  return Object.fromEntries(entries);
}
