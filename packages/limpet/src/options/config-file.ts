import { existsSync, readdirSync, statSync } from 'node:fs';
import { dirname, extname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { LimpetError } from '@limpet/core';
import { parseJson } from '../parsing/json-text.ts';
import { findLine, type KeyPosition } from '../parsing/key-names.ts';
import { readText } from '../parsing/text-file.ts';

export interface ConfigFile {
  readonly path: string;
  /** Relative paths in it are relative to this folder. */
  readonly folder: string;
  readonly values: Readonly<Record<string, unknown>>;
  /** Where the last of these keys stands that is there, each inside the one before; null: that is not known. */
  readonly lineOf?: LineOf;
}

type LineOf = (keys: readonly string[]) => number | null;

interface ParsedConfig {
  readonly values: unknown;
  readonly lineOf?: LineOf;
}

const usualNames = [
  'limpet.config.yaml',
  'limpet.config.yml',
  'limpet.config.json',
  'limpet.config.jsonc',
  'limpet.config.mjs',
];

/** Reads the file named by the operator, else the usual one of `folder`; null when there is none. */
export async function readConfigFile(named: string | null, folder: string): Promise<ConfigFile | null> {
  const found = named === null ? findUsual(folder) : [named];
  const [path, second] = found;
  if (path === undefined) return null;
  if (second !== undefined) throw refuse(path, `there is ${second} as well: keep one, or name it with --config`);
  const { values, ...lines } = await load(path);
  if (typeof values !== 'object' || values === null || Array.isArray(values)) {
    throw refuse(path, `it must hold one object with options as keys, such as { "nodes": 4 }`);
  }
  return { path, folder: dirname(path), values: { ...values }, ...lines };
}

/** The files with a usual name, in capitals or not: a cluster would start with defaults if one were ignored. */
function findUsual(folder: string): readonly string[] {
  let names: readonly string[] = usualNames;
  try {
    names = readdirSync(folder);
  } catch {
    // This user may enter the folder and not list it: only the usual spelling is found.
  }
  return usualNames
    .flatMap((usual) => names.filter((name) => name.toLowerCase() === usual))
    .map((name) => join(folder, name))
    .filter((path) => existsSync(path));
}

async function load(path: string): Promise<ParsedConfig> {
  if (!existsSync(path)) throw refuse(path, 'there is no such file');
  const kind = extname(path).toLowerCase();
  try {
    if (kind === '.yaml' || kind === '.yml') return await parseYaml(await readText(path));
    if (kind === '.json' || kind === '.jsonc') {
      const { value, keys } = parseJson(await readText(path));
      return { values: value, lineOf: (wanted) => findLine(keys, wanted) };
    }
    if (kind === '.mjs') {
      const url = pathToFileURL(path);
      // A module is loaded once, and a reload wants the new one.
      url.searchParams.set('changed', String(statSync(path).mtimeMs));
      return { values: (await import(url.href)).default };
    }
  } catch (error) {
    throw refuse(path, error instanceof Error ? error.message : String(error), error);
  }
  throw refuse(path, 'its name must end in .yaml, .json or .mjs');
}

async function parseYaml(text: string): Promise<ParsedConfig> {
  // Loaded only for those who have such a file.
  const { isAlias, isMap, isScalar, isSeq, LineCounter, parseDocument } = await import('yaml');
  const lines = new LineCounter();
  // Tags such as !!binary would make what no other file can hold.
  const document = parseDocument(withPlainBlanks(text), { merge: true, resolveKnownTags: false, lineCounter: lines });
  const problems = [...document.errors, ...document.warnings];
  // Behind the first line stands the place once more, drawn.
  if (problems.length > 0) throw new Error(problems.map(({ message }) => message.split(/:?\n/, 1)[0]).join('; '));
  // Looked up only when a line is wanted: aliases in aliases would make a huge table.
  const placesIn = (node: unknown): readonly KeyPosition[] => {
    if (isAlias(node)) return placesIn(node.resolve(document));
    if (!isMap(node)) return [];
    const pairs = node.items.flatMap(({ key, value }) => (isScalar(key) ? [{ key, value }] : []));
    const merged = pairs
      .filter(({ key }) => isMergeKey(key.value))
      .flatMap(({ value }) => (isSeq(value) ? value.items : [value]).flatMap(placesIn));
    const own = pairs.map(({ key, value }) => ({
      name: String(key.value),
      line: lines.linePos(key.range?.[0] ?? 0).line,
      get inside() {
        return placesIn(value);
      },
    }));
    return [...own, ...merged];
  };
  // An empty file, or one with comments only, asks for nothing.
  return { values: document.toJS() ?? {}, lineOf: (keys) => findLine(placesIn(document.contents), keys) };
}

/** No-break spaces around a key, as web pages have them, would make it a part of a text. */
const withPlainBlanks = (text: string): string =>
  text.replace(/^[ \u00a0-]*(?:[\w.$-]+:[ \u00a0]+)?/gm, (start) => start.replaceAll('\u00a0', ' '));

/** Whether a key is the `<<` that takes over the keys of another object. */
const isMergeKey = (key: unknown): boolean => key === '<<' || typeof key === 'symbol';

const refuse = (file: string, why: string, cause?: unknown): LimpetError =>
  new LimpetError('LIMPET_CONFIG_FILE', { file, why }, cause);
