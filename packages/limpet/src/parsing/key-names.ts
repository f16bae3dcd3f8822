/** A key of a file, with those inside of its value. */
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
  for (const [key, value] of Object.entries(written)) {
    const name = nameOf(key, names);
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
