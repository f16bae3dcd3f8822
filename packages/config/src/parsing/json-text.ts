import { createRequire } from 'node:module';
import type * as jsonc from 'jsonc-parser';
import type { KeyPosition } from './fields.ts';

export interface ParsedJson {
  readonly value: unknown;
  /** Positions of the top-level keys. */
  readonly keys: readonly KeyPosition[];
}

/** Text copied from web pages may have no-break spaces between its tokens, which the parser does not accept. */
const withPlainBlanks = (text: string): string =>
  text.replace(/("(?:[^"\\\n]|\\.)*"?)|[^\S\r\n]/g, (_, quoted) => quoted ?? ' ');

/**
 * Reads JSON as people write it by hand: with comments, and with a comma after the last item. Throws an error with line and column for
 * anything else, and for a key that an object has twice: `JSON.parse` would silently drop the first one.
 */
export function parseJson(text: string): ParsedJson {
  // Every command reads this default of `pools`. It loads the parser only for other JSON.
  if (text === '{}') return { value: {}, keys: [] };
  const { getNodeValue, parseTree, printParseErrorCode }: typeof jsonc = createRequire(import.meta.url)('jsonc-parser');
  const errors: jsonc.ParseError[] = [];
  const root = parseTree(withPlainBlanks(text), errors, { allowTrailingComma: true });
  const [first] = errors;
  if (first === undefined && root !== undefined)
    // The library's objects have no prototype, and their clones have the usual one.
    return { value: structuredClone(getNodeValue(root)), keys: listKeys(root, text) };
  const words = first ? printParseErrorCode(first.error).replace(/\B[A-Z]/g, ' $&') : 'value expected';
  throw new Error(
    `${words.toLowerCase()} at ${placeOf(text, first?.offset ?? 0)}: JSON needs double quotes around keys and strings, and commas between items`,
  );
}

/** Throws if an object has a key twice, also one inside an array. */
function listKeys({ type, children = [] }: jsonc.Node, text: string): readonly KeyPosition[] {
  if (type === 'array') for (const item of children) listKeys(item, text);
  if (type !== 'object') return [];
  const names = new Set<string>();
  return children.map((property) => {
    const [{ value: name, offset }, value] = property.children as [jsonc.Node, jsonc.Node];
    if (names.has(name))
      throw new Error(`the key ${JSON.stringify(name)} appears twice at ${placeOf(text, offset)}: keep one of the two`);
    names.add(name);
    return {
      name,
      // Counted only for a message.
      get line() {
        return linesBefore(text, offset).length;
      },
      inside: listKeys(value, text),
    };
  });
}

const linesBefore = (text: string, offset: number): readonly string[] => text.slice(0, offset).split('\n');

function placeOf(text: string, offset: number): string {
  const lines = linesBefore(text, offset);
  return `line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
}
