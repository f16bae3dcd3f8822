import type * as yaml from 'yaml';
import { findLine, type KeyPosition, problemsMax } from './fields.ts';
import { mib } from './quantities.ts';

export interface ParsedYaml {
  readonly values: unknown;
  lineOf(keys: readonly string[]): number | null;
}

const remedies: { readonly [Code in yaml.ErrorCode]?: string } = {
  BLOCK_AS_IMPLICIT_KEY:
    ': put the value in quotes if it ends with a colon, or has one before a space; otherwise check the indentation',
  BAD_SCALAR_START: ': put the value in quotes',
};

/** In place of the parser's words, which are about its own options. */
const causes: { readonly [Code in yaml.ErrorCode]?: string } = {
  NON_STRING_KEY: 'a key is not a plain string',
};

/** Throws an error that lists the mistakes with their lines. `lengthMax` limits the text that the aliases stand for. */
export async function parseYaml(text: string, lengthMax: number, depthMax: number): Promise<ParsedYaml> {
  // The parser is loaded only when there is a YAML file. It is CommonJS, so in the bundle it has only a default export.
  const { default: library } = await import('yaml');
  const { isAlias, isCollection, isMap, isNode, isPair, isScalar, isSeq, LineCounter, parseDocument } = library;
  const lines = new LineCounter();
  const options = {
    merge: true,
    // Tags such as !!binary would produce values that a JSON file cannot express.
    resolveKnownTags: false,
    stringKeys: true,
    // The parser would compare each key with all earlier ones.
    uniqueKeys: false,
    prettyErrors: false,
    lineCounter: lines,
  };
  const source = untilGivenUp(library, withPlainBlanks(text), depthMax);
  const document = withoutStackTraces(() => parseDocument(source, options));
  const problems: { readonly at: number; readonly why: string; readonly remedy: string }[] = [];
  const report = (at: number | undefined, why: string, remedy = ''): void =>
    void problems.push({ at: at ?? 0, why, remedy });
  for (const { code, message, pos } of [...document.errors, ...document.warnings])
    report(pos[0], causes[code] ?? message, remedies[code]);

  const anchors = new Map<string, unknown>();
  /** The length of the text in each anchored value that is complete. */
  const lengths = new Map<unknown, number>();
  let length = 0;
  /** Replaces the aliases with their values, in one pass. The parser would search the whole document for each of them. */
  const expand = (node: unknown): unknown => {
    if (isAlias(node)) {
      const value = anchors.get(node.source);
      const at = node.range?.[0];
      if (value === undefined)
        report(at, 'an alias has no anchor before it', ': put a value that begins with * in quotes');
      else if (!lengths.has(value)) report(at, 'a value contains an alias of itself', ': remove that alias');
      length += lengths.get(value) ?? 0;
      return value;
    }
    if (isPair(node)) return Object.assign(node, { key: expand(node.key), value: expand(node.value) });
    if (!isNode(node)) return node;
    const before = length;
    if (node.anchor) anchors.set(node.anchor, node);
    if (isMap(node)) findRepeatedKeys(node.items.map(({ key }) => key));
    if (isCollection(node)) node.items = node.items.map(expand);
    length += isScalar(node) ? Math.max(1, node.source?.length ?? 0) : 1;
    if (node.anchor) lengths.set(node, length - before);
    return node;
  };
  const findRepeatedKeys = (keys: readonly unknown[]): void => {
    const seen = new Set<unknown>();
    for (const key of keys.filter(isScalar)) {
      if (seen.has(key.value)) report(key.range?.[0], 'Map keys must be unique', ': keep one of the two');
      if (!isMergeKey(key.value)) seen.add(key.value);
    }
  };
  expand(document.contents);
  if (problems.length > 0) {
    const first = problems.sort((a, b) => a.at - b.at).slice(0, problemsMax);
    const texts = first.map(({ at, why, remedy }) => {
      const { line, col } = lines.linePos(at);
      return `${why} at line ${line}, column ${col}${remedy}`;
    });
    throw new Error(texts.join('; '));
  }
  if (length > lengthMax) throw new Error(`its aliases expand to more than ${lengthMax / mib} MiB`);

  const places = new Map<unknown, readonly KeyPosition[]>();
  const placesIn = (node: unknown): readonly KeyPosition[] => places.getOrInsertComputed(node, findPlaces);
  const findPlaces = (node: unknown): readonly KeyPosition[] => {
    if (!isMap(node)) return [];
    const pairs = node.items.flatMap(({ key, value }) => (isScalar(key) ? [{ key, value }] : []));
    const merged = pairs
      .filter(({ key }) => isMergeKey(key.value))
      .flatMap(({ value }) => (isSeq(value) ? value.items : [value]).flatMap(placesIn));
    const own = pairs.map(({ key, value }) => ({
      name: String(key.value),
      line: lines.linePos(key.range?.[0] ?? 0).line,
      inside: placesIn(value),
    }));
    return [...own, ...merged];
  };
  // A file that is empty or has only comments sets no options.
  return { values: document.toJS() ?? {}, lineOf: (keys) => findLine(placesIn(document.contents), keys) };
}

/**
 * The text up to the stray token after which no more mistakes would be listed, because the parser makes an error object for each. Throws if
 * the text is nested too deeply: the parser recurses, and the end of the stack can abort Node.
 */
function untilGivenUp({ Lexer, Parser }: typeof yaml.default, text: string, depthMax: number): string {
  const parser = new Parser();
  let strays = 0;
  for (const lexeme of new Lexer().lex(text)) {
    for (const { type } of parser.next(lexeme)) if (type === 'error') strays += 1;
    if (strays > problemsMax) return text.slice(0, parser.offset);
    // Besides the collections, the stack has the document and a scalar. The caller checks the exact depth of the values.
    if (parser.stack.length > 2 * depthMax)
      throw new Error(
        `a value is nested more than ${depthMax} levels deep at line ${text.slice(0, parser.offset).split('\n').length}`,
      );
  }
  return text;
}

/** Most of the parser's time for a file full of mistakes would go into their stack traces. */
function withoutStackTraces<Result>(parse: () => Result): Result {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return parse();
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Text copied from web pages may have no-break spaces around a key, which YAML would read as part of a string. */
const withPlainBlanks = (text: string): string =>
  text.replace(/^[ \u00a0-]*(?:[\w.$-]+:[ \u00a0]+)?/gm, (start) => start.replaceAll('\u00a0', ' '));

/** Whether this is YAML's merge key `<<`. */
const isMergeKey = (key: unknown): boolean => key === '<<' || typeof key === 'symbol';
