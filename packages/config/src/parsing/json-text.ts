import { createRequire } from 'node:module';
import type * as jsonc from 'jsonc-parser';
import type { KeyPosition } from './fields.ts';

export interface ParsedJson {
  readonly value: unknown;
  /** Positions of the top-level keys. */
  readonly keys: readonly KeyPosition[];
}

/** An object or array that is being read. */
interface Container {
  readonly close: '}' | ']';
  /** For an array, the key is the index. */
  readonly items: Map<string, ParsedJson & { readonly line: number }>;
  key?: { readonly name: string; readonly line: number };
}

type Problem = readonly [why: string, remedy?: string];

const needsKey: Problem = ['JSON needs a key in double quotes'];
const needsValue: Problem = ['JSON needs a value', ': text in double quotes, a number, true, false, null, { or ['];

/** Text copied from web pages may have no-break spaces between its tokens, which the parser does not accept. */
const withPlainBlanks = (text: string): string =>
  text.replace(/("(?:[^"\\\n]|\\.)*"?)|[^\S\n]/g, (_, quoted) => quoted ?? ' ');

/**
 * Reads JSON as people write it by hand: with comments, and with a comma after the last item. Throws an error with line and column for
 * anything else, and for a key that an object has twice: `JSON.parse` would silently drop the first one.
 */
export function parseJson(text: string): ParsedJson {
  // Every command reads this default of `pools`. It loads the parser only for other JSON.
  if (text === '{}') return { value: {}, keys: [] };
  const { visit }: typeof jsonc = createRequire(import.meta.url)('jsonc-parser');
  const open: Container[] = [];
  let result: ParsedJson = { value: undefined, keys: [] };
  /** What to report if the next token does not fit. */
  let expected = needsValue;
  const expectItem = (): void => {
    expected = open.at(-1)?.close === '}' ? needsKey : needsValue;
  };
  const begin = (close: Container['close']): void => {
    open.push({ close, items: new Map() });
    expectItem();
  };
  const add = (parsed: ParsedJson): void => {
    const parent = open.at(-1);
    parent?.items.set(parent.key?.name ?? String(parent.items.size), { ...parsed, line: parent.key?.line ?? 0 });
    expected = [parent ? `JSON needs a comma or ${parent.close}` : 'JSON holds one value, and another one begins'];
    result = parsed;
  };
  const refuse = ([why, remedy = '']: Problem, line: number, column: number): never => {
    throw new Error(`${why} at line ${line + 1}, column ${column + 1}${remedy}`);
  };
  const end = (): void => {
    const { close, items } = open.pop() as Container;
    const values = [...items].map(([name, { value }]) => [name, value] as const);
    if (close === ']') add({ value: values.map(([, value]) => value), keys: [] });
    else
      add({
        value: Object.fromEntries(values),
        keys: [...items].map(([name, { line, keys }]) => ({ name, line, inside: keys })),
      });
  };
  visit(
    withPlainBlanks(text),
    {
      onObjectBegin: () => begin('}'),
      onArrayBegin: () => begin(']'),
      // The parser also ends a container at the end of the text, before it reports the error.
      onObjectEnd: (offset) => void (text[offset] === '}' && end()),
      onArrayEnd: (offset) => void (text[offset] === ']' && end()),
      onObjectProperty(name, offset, length, line, column) {
        const parent = open.at(-1) as Container;
        const written = text.slice(offset, offset + length);
        if (parent.items.has(name)) refuse([`the key ${written} appears twice`, ': keep one of the two'], line, column);
        parent.key = { name, line: line + 1 };
        expected = ['JSON needs :'];
      },
      onSeparator(separator) {
        if (separator === ',') expectItem();
        else expected = needsValue;
      },
      onLiteralValue: (value) => add({ value, keys: [] }),
      onError: (_code, _offset, _length, line, column) => refuse(expected, line, column),
    },
    { allowTrailingComma: true },
  );
  return result;
}
